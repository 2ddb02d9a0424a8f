// Drives an open share dialog, which stays open.

import { expect } from "@playwright/test";

const dialog = (page) => page.getByRole("dialog", { name: /^Share (file|folder)$/ });
const button = (page, name) => dialog(page).getByRole("button", { name, exact: true });

export async function shareWith(page, name, access = "Can view") {
  const field = dialog(page).getByLabel("Person or group");
  await field.fill(name);
  await dialog(page).getByLabel("Access", { exact: true }).selectOption({ label: access });
  await button(page, "Share").click();
  await expect(field).toHaveValue("");
  await expect(dialog(page).getByRole("button", { name: `Remove ${name}` })).toBeVisible();
}

export async function removePerson(page, name) {
  await button(page, `Remove ${name}`).click();
  await expect(button(page, `Remove ${name}`)).toBeHidden();
}

/** Returns the link's URL. */
export async function createLink(page) {
  await button(page, "Create link").click();
  return dialog(page).getByRole("textbox", { name: "Link", exact: true }).inputValue();
}

/** Removes the only link. */
export async function removeLink(page) {
  const remove = dialog(page).getByRole("button", { name: "Remove link to" });
  await remove.click();
  await page.getByRole("button", { name: "Remove", exact: true }).click();
  await expect(page.getByRole("dialog", { name: "Remove link" })).toBeHidden();
  await expect(remove).toBeHidden();
}
