// Links homes, and publishes, finds and follows folders, as a user of the console does.

import { expect as defaultExpect } from "@playwright/test";
import config from "../playwright.config.js";

// `homes.js` runs outside the test runner, which would apply the configuration.
const expect = defaultExpect.configure(config.expect);

export async function openFriends(ui) {
  await ui.link("Shared").click();
  await expect(ui.link("Shared with me")).toHaveAttribute("aria-current", "page");
  await ui.link("Friends").click();
}

export function friendRow(ui, name) {
  return ui
    .region("Friends")
    .getByRole("listitem")
    .filter({ has: ui.link(name) });
}

/** Returns the ticket. */
export async function invite(ui, name) {
  await openFriends(ui);
  await ui.click("Invite a friend");
  await ui.submit("Create invitation", { "Friend's name": name });
  const ticket = await ui.dialog.getByLabel("Invitation", { exact: true }).inputValue();
  await ui.complete("Done");
  return ticket;
}

/** `warning` is what the console must say about the new link, if anything. */
export async function addFriend(ui, ticket, name, warning) {
  await openFriends(ui);
  await ui.click("Accept an invitation");
  await ui.submit("Add friend", { Invitation: ticket, "Friend's name": name });
  if (warning) {
    await expect(ui.page.getByRole("dialog", { name: "Friend added" })).toContainText(warning);
    await ui.click("Done", ui.dialog);
  }
  await expect(ui.dialog).toBeHidden();
  await expect(friendRow(ui, name)).toBeVisible();
}

/**
 * Publishes a subfolder of the open folder. Returns the text to which the user agreed.
 * `audience` is the answer if the dialog asks for one.
 */
export async function publish(ui, name, audience = "everyone") {
  await ui.act("Share", name);
  await ui.submit("Publish");
  const dialog = ui.page.getByRole("dialog", { name: "Publish folder" });
  const confirm = dialog.getByRole("button", { name: /^Publish/ });
  await confirm.waitFor();
  const choice = dialog.getByLabel("Audience", { exact: true });
  if (await choice.isVisible()) await choice.selectOption(audience);
  const text = await dialog.innerText();
  await confirm.click();
  await expect(ui.region("Other homes")).toContainText("Published to");
  await ui.complete("Done");
  return text;
}

/** Searches the text of other clusters' files until it finds one, and returns that result. */
export async function findRemote(ui, word, fileName) {
  const hit = ui.region("Results").getByRole("listitem").filter({ hasText: fileName }).first();
  await ui.link("Search").click();
  // The other cluster may not have read the document or announced its words yet.
  await expect(async () => {
    await ui.page.getByLabel("Search terms").fill(word);
    const answered = () => ui.page.waitForResponse(/\/search\?/).then((it) => it.finished());
    await answered();
    const ask = ui.button("Ask other clusters");
    await ask.waitFor({ timeout: 1000 });
    await Promise.all([answered(), ask.click()]);
    await hit.waitFor({ timeout: 1000 });
  }).toPass({ timeout: config.timeout, intervals: [500] });
  return hit;
}

export function followState(ui, label) {
  return ui.page.locator(".statuses .badge").getByText(label, { exact: true });
}

/** Returns the bucket and prefix of the open folder. */
export function openFolder(ui) {
  return Object.fromEntries(new URLSearchParams(ui.page.url().split("?")[1]));
}
