// Invites users in the console, and accepts invitations.

import { expect } from "@playwright/test";

/** Completes the open "Invite user" dialog. Returns the message and its sign-in link. */
export async function createInvitation(ui) {
  await ui.submit("Create invitation");
  const message = await ui.dialog.getByLabel("Invitation", { exact: true }).inputValue();
  return { message, link: /^http.*secret=.*$/m.exec(message)[0] };
}

/** Creates a user on the Users page, and follows on to their invitation, which stays open. */
export async function inviteNewUser(ui, name) {
  await ui.click("New user");
  await ui.submit("Create", { Name: name });
  return createInvitation(ui);
}

export async function acceptInvitation(ui, link, password) {
  await ui.page.goto(link);
  await ui.page.getByLabel("New password").fill(password);
  await ui.page.getByLabel("Repeat it").fill(password);
  await ui.click("Set password");
  await expect(ui.page.getByRole("heading", { level: 1 })).toHaveText("My files");
}
