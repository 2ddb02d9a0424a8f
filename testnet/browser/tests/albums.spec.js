// The photo grid, the viewer and PDF previews on the pages of a share link.

import { expect, test } from "../support/fixtures.js";
import { photo } from "../support/samples.js";
import { expectViewed, viewerOf } from "../support/viewer.js";

test("a link with a password shows a grid, the viewer and a PDF @pdf", async ({
  ui,
  page,
  browser,
  cluster,
}) => {
  const markup = '"><img src=x onerror=alert(1)>.jpg';
  await page.setContent("<h1>Menu</h1>");
  const files = {
    [markup]: await photo(page, 1),
    "cake.jpg": await photo(page, 2),
    "menu.pdf": await page.pdf(),
  };
  for (const [name, body] of Object.entries(files)) {
    await cluster.put("receptions", `Wedding/${name}`, body, { type: "application/octet-stream" });
  }
  const link = { bucket: "receptions", key: "Wedding/", password: "for the guests" };
  const url = cluster.url + (await cluster.api("POST", "shares", link)).path;
  await page.goto(url);
  await page.getByLabel("Password").fill(link.password);
  await ui.click("Open");
  await expect(ui.link("cake.jpg").locator("img")).toHaveJSProperty("naturalWidth", 400);
  await ui.expectAccessible();

  await ui.link(markup).click();
  await expectViewed(page, markup);
  await expect(ui.button("Share")).toHaveCount(0);
  await page.keyboard.press("ArrowRight");
  await expectViewed(page, "cake.jpg");
  const saved = await ui.download(() => ui.click("Download", viewerOf(page)));
  expect(saved).toEqual({ name: "cake.jpg", bytes: files["cake.jpg"] });
  await page.goBack();
  await expect(ui.link("cake.jpg")).toBeFocused();

  await ui.link("menu.pdf").click();
  const reader = () => page.frame({ url: /^chrome-extension:/ });
  await expect.poll(() => reader() !== null).toBe(true);
  await expect(reader().locator("#pagelength")).toHaveText("1");

  const storageState = { cookies: await page.context().cookies(), origins: [] };
  const plain = await browser.newPage({ javaScriptEnabled: false, storageState });
  await plain.goto(url);
  await plain.getByRole("link", { name: "cake.jpg", exact: true }).click();
  await expect(plain.getByRole("img", { name: "cake.jpg" })).toHaveJSProperty("naturalWidth", 640);
  await plain.close();
});
