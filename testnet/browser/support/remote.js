// The browser steps of testnet/e2e/machines.

import config from "../playwright.config.js";
import { Console } from "./console.js";
import { acceptInvitation, browser, expect, runSteps } from "./steps.js";

/** How long the user waits for a page before loading it again. */
const PATIENCE_MS = 5000;

const owner = new Console(await browser.newPage());
const visitor = new Console(await browser.newPage());

/** Loads a URL until it shows `content`, and returns the address of the peer in use. */
async function load(page, url, content) {
  let address;
  await expect(async () => {
    // Going to the current URL would only scroll to its fragment.
    await page.goto("about:blank");
    await page.goto(url, { timeout: PATIENCE_MS });
    await content.waitFor({ timeout: PATIENCE_MS });
    // The page may be a revalidated copy, which can carry the address that first served it.
    const [response] = await Promise.all([
      page.waitForResponse("**/readyz", { timeout: PATIENCE_MS }),
      page.evaluate(() => void fetch("/readyz", { cache: "no-store" })),
    ]);
    address = (await response.serverAddr()).ipAddress;
  }).toPass({ timeout: config.timeout, intervals: [500] });
  return address;
}

await runSteps({
  acceptInvitation: (link, password) => acceptInvitation(owner, link, password),

  async createBucket(name) {
    await owner.createBucket(name);
    await expect(owner.button("Upload files")).toBeVisible();
    return owner.page.url();
  },

  async upload(name, text) {
    await owner.upload(name, text);
    await expect(owner.uploads).toContainText(/1 of 1 files? uploaded/);
    await owner.closeUploads();
  },

  async share(name) {
    await owner.select(name);
    await owner.click("Share 1 selected");
    await owner.submit("Create link");
    return owner.dialog.getByRole("textbox", { name: "Link", exact: true }).inputValue();
  },

  /** Opens the bookmark as the owner and the link as a visitor, who downloads the file. */
  async revisit(bookmark, name, link) {
    const [address] = await Promise.all([
      load(owner.page, bookmark, owner.row(name)),
      load(visitor.page, link, visitor.link("Download")),
    ]);
    const { bytes } = await visitor.download(() => visitor.link("Download").click());
    return { address, text: bytes.toString() };
  },
});
