// Drives the console as a user does, by roles and labels.

import { readFile } from "node:fs/promises";
import { expect, test } from "@playwright/test";
import { findViolations } from "./accessibility.js";

const FULL = process.env.SHOAL_FULL === "1";

/** Tests may write a folder as `name/`. The console shows it without the slash. */
const shown = (name) => name.replace(/\/$/, "");

export class Console {
  constructor(page, cluster) {
    this.page = page;
    this.cluster = cluster;
    this.dialog = page.getByRole("dialog").last();
    this.uploads = this.region("Uploads");
    this.health = page.getByRole("status", { name: "Health" });
  }

  /** The console of another peer, in the same page. */
  through(node) {
    return new Console(this.page, Object.assign(Object.create(this.cluster), { url: node.http }));
  }

  open(route, query = {}) {
    return this.page.goto(`${this.cluster.url}/#/${route}?${new URLSearchParams(query)}`);
  }

  async enterToken(token) {
    await expect(this.button("Sign in")).toBeVisible();
    if (await this.button("Use an API token").isVisible()) await this.click("Use an API token");
    await this.page.getByLabel("API token").fill(token);
    await this.click("Sign in");
  }

  async signIn(route = "files", query = {}, token = this.cluster.token) {
    await this.open(route, query);
    await this.enterToken(token);
    await expect(this.page.getByRole("banner")).toBeVisible();
  }

  /** The tile of a page on the Settings page. */
  tool(name) {
    return this.page.getByRole("main").getByRole("link", { name: new RegExp(`^${name} `) });
  }

  /** Opens one of the pages behind Settings. */
  async goTo(name) {
    await this.link("Settings").click();
    await expect(this.page.getByRole("heading", { level: 1 })).toHaveText("Settings");
    await this.tool(name).click();
  }

  region(name) {
    return this.page.getByRole("region", { name, exact: true });
  }

  link(name) {
    return this.page.getByRole("link", { name, exact: true });
  }

  row(text) {
    return this.page.getByRole("row").filter({ hasText: text });
  }

  button(name, scope = this.page) {
    return scope.getByRole("button", { name, exact: true });
  }

  click(name, scope) {
    return this.button(name, scope).click();
  }

  /** Opens the menu of a row or a tile, or without a name that of the page. Returns its items. */
  async openMenu(name) {
    await this.click(name === undefined ? "More actions" : `Actions for ${shown(name)}`);
    return this.page.getByRole("menuitem");
  }

  /** Chooses an action from the menu of a row, a tile or the page. */
  async act(action, name) {
    await this.openMenu(name);
    await this.page.getByRole("menuitem", { name: action, exact: true }).click();
  }

  /** Fills in the top dialog and presses one of its buttons. */
  async submit(action, fields = {}) {
    for (const [label, value] of Object.entries(fields)) {
      await this.dialog.getByLabel(label, { exact: true }).fill(value);
    }
    await this.click(action, this.dialog);
  }

  /** Submits the dialog and waits for it to close. */
  async complete(action, fields) {
    await this.submit(action, fields);
    await expect(this.dialog).toBeHidden();
  }

  async select(...names) {
    for (const name of names) {
      await this.page.getByLabel(`Select ${shown(name)}`, { exact: true }).check();
    }
  }

  /** Opens folders in the picker of a Move or Copy dialog. */
  async pickFolder(...names) {
    for (const name of names) await this.click(name, this.dialog);
  }

  async choose(button, files) {
    const [chooser] = await Promise.all([
      this.page.waitForEvent("filechooser"),
      button === "Upload folder" ? this.act(button) : this.click(button),
    ]);
    await chooser.setFiles(files);
  }

  upload(name, content, mimeType = "text/plain") {
    return this.choose("Upload files", { name, mimeType, buffer: Buffer.from(content) });
  }

  /** Drops files or folders from disk into the open folder, as a file manager does. */
  drop(...files) {
    return this.dropOn(this.button("Upload files"), files);
  }

  async dropOn(target, files, whileHovering) {
    await expect(target).toBeVisible();
    const box = await target.boundingBox();
    const point = { x: box.x + box.width / 2, y: box.y + box.height / 2 };
    const session = await this.page.context().newCDPSession(this.page);
    const data = { items: [], files, dragOperationsMask: 1 };
    const send = (type) => session.send("Input.dispatchDragEvent", { type, ...point, data });
    await send("dragEnter");
    await send("dragOver");
    await whileHovering?.();
    await send("drop");
  }

  /** Closes the panel of finished uploads, unless it has closed by itself. */
  async closeUploads() {
    await expect(async () => {
      await this.button("Close uploads").evaluateAll(([button]) => button?.click());
      await expect(this.uploads).toBeHidden({ timeout: 200 });
    }).toPass();
  }

  /** Creates a bucket on the Buckets page, and opens it. */
  async createBucket(name) {
    await this.goTo("Buckets");
    await this.click("New bucket");
    await this.complete("Create", { Name: name });
    await this.page.evaluate((name) => (location.hash = `#/folder?bucket=${name}`), name);
  }

  /** Holds back matching uploads. Returns a function that lets them through. */
  async holdUploads(url) {
    let release;
    const released = new Promise((resolve) => (release = resolve));
    await this.page.route(url, async (route, request) => {
      if (request.method() === "PUT") await released;
      await route.continue();
    });
    return release;
  }

  async download(start) {
    const [download] = await Promise.all([this.page.waitForEvent("download"), start()]);
    return { name: download.suggestedFilename(), bytes: await readFile(await download.path()) };
  }

  async expectAccessible(tag) {
    // A dialog that another one covers stays busy until that one is answered.
    const busy = '.spinner:not(dialog:has(~ dialog) *), [aria-busy="true"]';
    await expect(this.page.locator(busy)).toHaveCount(0);
    expect.soft(await findViolations(this.page, tag)).toEqual([]);
  }

  /** Saves a screenshot for people to look at. No test reads it, so a default run saves none. */
  async screenshot(name, fullPage = false) {
    if (!FULL && test.info().project.name !== "screenshots") return;
    const path = test.info().outputPath(`${name}.png`);
    await this.page.screenshot({ path, fullPage, caret: "initial" });
  }

  /** Checks the page at phone, tablet and desktop width. */
  async capture(name) {
    for (const width of [390, 800, 1200, 1440]) {
      await this.page.setViewportSize({ width, height: 900 });
      await this.expectNoOverflow();
      await this.screenshot(`${name}-${width}`);
    }
    await this.expectAccessible();
  }

  /** Checks the page in both themes at phone and desktop width. */
  async inspect(name) {
    // Every rule runs at each width and in each theme. Only colours depend on the combination.
    for (const [width, colorScheme, tag] of [
      [390, "light", "cat.color"],
      [390, "dark"],
      [1440, "dark", "cat.color"],
      [1440, "light"],
    ]) {
      await this.page.setViewportSize({ width, height: 900 });
      await this.page.emulateMedia({ colorScheme });
      await this.expectAccessible(FULL ? undefined : tag);
      await this.expectNoOverflow();
      await this.screenshot(`${name}-${width}-${colorScheme}`, true);
    }
  }

  async expectNoOverflow() {
    const overflowing = await this.page
      .locator("html, .card, dialog")
      .evaluateAll((boxes) =>
        boxes
          .filter((box) => box.scrollWidth > box.clientWidth)
          .map((box) => box.cloneNode().outerHTML),
      );
    expect.soft(overflowing).toEqual([]);
  }
}
