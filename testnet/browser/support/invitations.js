// Invites users in the console, and accepts invitations.

import { expect } from "@playwright/test";

/** Returns the message and the sign-in link of the open invitation. */
export async function readInvitation(ui) {
  const message = await ui.dialog.getByLabel("Invitation", { exact: true }).inputValue();
  return { message, link: await ui.dialog.getByLabel("Link", { exact: true }).inputValue() };
}

/** Invites a new user on the People page. The invitation stays open. */
export async function inviteNewUser(ui, name) {
  await ui.click("Invite");
  await ui.submit("Invite", { Name: name });
  return readInvitation(ui);
}

export async function acceptInvitation(ui, link, password) {
  await ui.page.goto(link);
  await ui.page.getByLabel("New password").fill(password);
  await ui.page.getByLabel("Repeat it").fill(password);
  await ui.click("Set password");
  await expect(ui.page.getByRole("heading", { level: 1 })).toHaveText("My files");
}
