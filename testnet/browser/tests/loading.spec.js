// How many requests the console needs to start, and what an upgrade does to a tab.

import { expect, test } from "../support/fixtures.js";
import { createMember } from "../support/members.js";

const REQUESTS_MAX = 10;

/** Runs in the page. Records the API requests that start before a file is shown. */
function recordRequests(fileName) {
  const { fetch, setTimeout } = window;
  window.earlyRequests = [];
  window.fetch = (url, options) => {
    if (!document.body.textContent.includes(fileName)) window.earlyRequests.push(url);
    return fetch(url, options);
  };
  // On a slow machine, the console would stop waiting for the files and load the rest.
  window.setTimeout = (action, delayMs) => (delayMs >= 1000 ? 0 : setTimeout(action, delayMs));
}

for (const role of ["user", "administrator"]) {
  test(`a repeat visit makes few requests before files appear: ${role}`, async ({
    ui,
    page,
    cluster,
  }) => {
    test.skip(Boolean(process.env.CONSOLE_FROM_DISK), "Playwright's routes turn the cache off");
    const name = `returning-${role}`;
    await cluster.api("POST", "users", {
      name,
      admin: role !== "user",
      restricted: role === "user",
    });
    const { token } = await cluster.api("POST", "tokens", { user: name });
    const member = Object.assign(Object.create(cluster), { token });
    await member.put((await member.api("POST", "home")).bucket, "diary.txt", "Monday");
    await ui.signIn("files", {}, token);
    await expect(ui.link("diary.txt")).toBeVisible();
    await page.goto("about:blank");

    await page.addInitScript(recordRequests, "diary.txt");
    await page.goto(cluster.url);
    await expect(ui.link("diary.txt")).toBeVisible();
    const requests = await page.evaluate(() => [
      ...performance
        .getEntries()
        .filter(({ transferSize, initiatorType }) => transferSize && initiatorType !== "fetch")
        .map(({ name }) => name),
      ...window.earlyRequests,
    ]);
    expect(requests).toContain(`${cluster.url}/`);
    expect(requests).toContain("/api/v1/session");
    expect(requests.length, requests.join("\n")).toBeLessThanOrEqual(REQUESTS_MAX);
  });
}

test("a page that reaches another version while it loads starts again", async ({
  ui,
  page,
  cluster,
  expectedErrors,
}) => {
  expectedErrors.push(/status of 404.*\/console\//, /Refused to apply style/);
  const current = await (await fetch(cluster.url)).text();
  const body = current.replaceAll(/[\da-f]{16}/g, "0".repeat(16));
  const older = (route) => route.fulfill({ contentType: "text/html", body });
  await page.route(`${cluster.url}/`, older, { times: 2 });
  await ui.open("shared");
  await expect(ui.button("Sign in")).toBeVisible();
  expect(page.url()).toContain("#/shared");

  for (const file of ["lib/format.js", "styles/pages.css"]) {
    await page.goto("about:blank");
    await page.route(`**/${file}`, (route) => route.fulfill({ status: 404 }), { times: 1 });
    await ui.open("shared");
    await page.waitForFunction(
      () => performance.getEntriesByType("navigation")[0].type === "reload",
    );
    await expect(ui.button("Sign in")).toBeVisible();
  }
});

test("a page that cannot load stops reloading, and says what to do", async ({
  ui,
  page,
  expectedErrors,
}) => {
  expectedErrors.push(/status of 404.*main\.js/);
  let loads = 0;
  await page.route("**/main.js", (route) => {
    loads += 1;
    return route.fulfill({ status: 404 });
  });
  await ui.open("files");
  await expect.poll(() => loads).toBe(6);
  await page.waitForFunction(() => !sessionStorage.getItem("shoal.reloads"));
  await expect(page.getByText("reload the page")).toBeVisible();
});

test("an open tab needs no more files of its build", async ({ ui, page, cluster }) => {
  const member = await createMember(cluster, "stayer");
  await member.put(member.home, "notes.txt", "Still here");
  await ui.signIn("files", {}, member.token);
  await page.route(/\/console\/.*\.(css|js)$/, (route) => route.fulfill({ status: 404 }));
  await ui.link("notes.txt").click();
  await expect(ui.region("Preview")).toContainText("Still here");
  for (const name of ["Photos", "Shared", "Trash", "Search", "Settings"]) {
    await ui.link(name).click();
    await expect(page).toHaveTitle(`${name} · Shoal`);
  }
});
