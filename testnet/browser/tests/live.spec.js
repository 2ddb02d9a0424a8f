// A folder's list follows changes that are made elsewhere.

import { expect, test } from "../support/fixtures.js";

const isPoll = (request) => /\/api\/v1\/changes\/.*cursor=/.test(request.url());

function setHidden(page, hidden) {
  return page.evaluate((value) => {
    Object.defineProperty(document, "hidden", { value, configurable: true });
    document.dispatchEvent(new Event("visibilitychange"));
  }, hidden);
}

test("files and folders appear and disappear", async ({ ui, cluster }) => {
  await cluster.put("lively", "old.txt", "x");
  await ui.signIn("folder", { bucket: "lively" });
  await expect(ui.link("old.txt")).toBeVisible();
  await cluster.put("lively", "new/inner.txt", "x");
  await expect(ui.link("new")).toBeVisible();
  await cluster.put("lively", "old.txt", "longer");
  await expect(ui.row("old.txt")).toContainText("6 B");
  await cluster.api("DELETE", "objects/lively/new/inner.txt");
  await expect(ui.link("new")).toBeHidden();
});

test("an update keeps the selection, focus and scroll position", async ({ ui, page, cluster }) => {
  await Promise.all(Array.from({ length: 40 }, (_, at) => cluster.put("steady", `n${at}`, "x")));
  await ui.signIn("folder", { bucket: "steady" });
  await ui.select("n30");
  const box = page.getByLabel("Select n30", { exact: true });
  await box.evaluate((element) => element.scrollIntoView({ block: "center" }));
  expect(await page.evaluate(() => scrollY)).toBeGreaterThan(0);
  const before = await box.boundingBox();
  await cluster.put("steady", "a-first", "x");
  await expect(ui.link("a-first")).toBeAttached();
  await expect(box).toBeChecked();
  await expect(box).toBeFocused();
  expect(Math.abs((await box.boundingBox()).y - before.y)).toBeLessThan(2);
});

test("a write within a listed subfolder causes no listing", async ({ ui, page, cluster }) => {
  await cluster.put("nested", "sub/1", "x");
  await ui.signIn("folder", { bucket: "nested" });
  await expect(ui.link("sub")).toBeVisible();
  const listings = [];
  page.on("request", (request) => request.url().includes("/objects/") && listings.push(request));
  const reported = page.waitForResponse((response) => isPoll(response.request()));
  await cluster.put("nested", "sub/2", "x");
  expect(await (await reported).text()).toContain("sub/2");
  await page.waitForRequest(isPoll);
  expect(listings).toEqual([]);
});

test("a hidden tab releases its connection and catches up", async ({ ui, page, cluster }) => {
  await cluster.put("resting", "a", "x");
  await page.clock.install();
  await Promise.all([page.waitForRequest(isPoll), ui.signIn("folder", { bucket: "resting" })]);
  await Promise.all([page.waitForEvent("requestfailed", isPoll), setHidden(page, true)]);
  const polls = [];
  page.on("request", (request) => isPoll(request) && polls.push(request));
  await cluster.put("resting", "b", "x");
  await page.clock.runFor(10_000);
  expect(polls).toEqual([]);
  await setHidden(page, false);
  await expect(ui.link("b")).toBeVisible();
});

test("a window without the focus keeps no request open", async ({ ui, page, cluster }) => {
  await cluster.put("behind", "a", "x");
  await page.addInitScript(() => (document.hasFocus = () => false));
  const [poll] = await Promise.all([
    page.waitForRequest(isPoll),
    ui.signIn("folder", { bucket: "behind" }),
  ]);
  expect(poll.url()).toContain("wait_ms=0");
  await cluster.put("behind", "b", "x");
  await expect(ui.link("b")).toBeVisible();
});

test("an expired cursor leads to a new listing", async ({ ui, page, cluster }) => {
  await cluster.put("lapsed", "a", "x");
  await page.route(/\/changes\/.*cursor=/, (route) =>
    route.fulfill({ status: 410, json: { reason: "expired", detail: "too old" } }),
  );
  await ui.signIn("folder", { bucket: "lapsed" });
  await expect(ui.link("a")).toBeVisible();
  await cluster.put("lapsed", "b", "x");
  await expect(ui.link("b")).toBeVisible();
});
