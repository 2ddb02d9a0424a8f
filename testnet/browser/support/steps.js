// A browser that testnet/e2e drives. Reads one step per line as JSON, and prints each result.

import { createInterface } from "node:readline";
import { chromium, expect as defaultExpect } from "@playwright/test";
import config from "../playwright.config.js";

export const expect = defaultExpect.configure(config.expect);

export const browser = await chromium.launch({
  executablePath: process.argv[2],
  // Names must go to the system's resolver. The network namespace has no route to the outside.
  args: config.use.launchOptions.args.filter((it) => !it.startsWith("--host-resolver-rules")),
});

/** Opens the link that `shoald setup` printed. */
export async function acceptInvitation(ui, link, password) {
  await ui.page.goto(link);
  await ui.page.getByLabel("New password").fill(password);
  await ui.page.getByLabel("Repeat it").fill(password);
  await ui.click("Set password");
  await expect(ui.page.getByRole("banner")).toContainText("admin");
  await expect(ui.page.getByRole("heading", { level: 1 })).toHaveText("My files");
}

/** Runs steps until the input ends. After a failure, prints what each page shows. */
export async function runSteps(steps) {
  try {
    for await (const line of createInterface({ input: process.stdin })) {
      const [name, ...parameters] = JSON.parse(line);
      console.log(JSON.stringify((await steps[name](...parameters)) ?? null));
    }
  } catch (error) {
    for (const page of browser.contexts().flatMap((context) => context.pages())) {
      console.error(page.url(), JSON.stringify(await page.innerText("body").catch(String)));
    }
    throw error;
  } finally {
    await browser.close();
  }
}
