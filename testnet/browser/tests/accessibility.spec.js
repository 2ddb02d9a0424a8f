// The accessibility check itself, whose selection of rules must not hide a serious violation.

import { expect, test } from "../support/fixtures.js";
import { findViolations } from "../support/accessibility.js";

test("an unnamed button and pale text are reported", async ({ page }) => {
  await page.setContent(`<html lang="en"><title>Faults</title>
    <button></button><p style="color: #ddd">Pale</p>`);
  const contrast = expect.stringMatching(/^color-contrast: p: .*insufficient/);
  expect(await findViolations(page)).toEqual([expect.stringMatching(/^button-name/), contrast]);
  expect(await findViolations(page, "cat.color")).toEqual([contrast]);
});
