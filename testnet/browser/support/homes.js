// The browser steps of one home, for the tests in testnet/e2e that link homes behind routers.

import { createHash } from "node:crypto";
import { basename } from "node:path";
import config from "../playwright.config.js";
import { Console } from "./console.js";
import * as friends from "./friends.js";
import { acceptInvitation, browser, expect, runSteps } from "./steps.js";

const ROUTES = { direct: /Direct connection/, relayed: /Connected through/ };
const TRANSFER = { timeout: config.timeout };

const ui = new Console(await browser.newPage());
ui.page.setDefaultTimeout(config.use.actionTimeout);

await runSteps({
  acceptInvitation: (link, password) => acceptInvitation(ui, link, password),
  invite: (name) => friends.invite(ui, name),
  addFriend: (ticket, name, warning) => friends.addFriend(ui, ticket, name, warning),

  /** Waits until a friend is reached, by `route` if that is given. Returns the route. */
  async reached(name, route) {
    await friends.openFriends(ui);
    const badge = friends.friendRow(ui, name).locator(".badge");
    const hasText = ROUTES[route] ?? /connect/i;
    const text = await badge.filter({ hasText }).innerText(TRANSFER);
    return ROUTES.direct.test(text) ? "direct" : "relayed";
  },

  async publishFolder(directory) {
    const name = basename(directory);
    await ui.link("Files").click();
    await ui.choose("Upload folder", directory);
    await expect(ui.uploads).toContainText(/\b([\d,]+) of \1 files? uploaded/, TRANSFER);
    await ui.closeUploads();
    await friends.publish(ui, name);
    await ui.link(name).click();
    return friends.openFolder(ui);
  },

  /** Follows the folder that holds a document, and returns the place of the copy. */
  async findAndFollow(word, fileName) {
    await ui.click("Open folder", await friends.findRemote(ui, word, fileName));
    await ui.click("Follow");
    await expect(ui.dialog.getByLabel("Size limit")).toBeVisible();
    await ui.submit("Follow");
    await expect(friends.followState(ui, "Up to date")).toBeVisible(TRANSFER);
    return friends.openFolder(ui);
  },

  async download(fileName) {
    const { bytes } = await ui.download(() => ui.act("Download", fileName));
    return createHash("sha256").update(bytes).digest("hex");
  },
});
