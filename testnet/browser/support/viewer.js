// Drives the photo viewer.

import { expect } from "@playwright/test";

export function viewerOf(page) {
  return page.getByRole("dialog", { name: "Viewer" });
}

/** Waits until the viewer has loaded a photo, and returns its image. */
export async function expectViewed(page, name) {
  const image = viewerOf(page).getByRole("img", { name, exact: true });
  await expect(image).not.toHaveJSProperty("naturalWidth", 0);
  return image;
}

/** Drags a finger by a distance in pixels. */
export async function swipe(page, across, down = 0) {
  const session = await page.context().newCDPSession(page);
  const touch = (type, ...touchPoints) =>
    session.send("Input.dispatchTouchEvent", { type, touchPoints });
  await touch("touchStart", { x: 195, y: 300 });
  await touch("touchMove", { x: 195 + across, y: 300 + down });
  await touch("touchEnd");
  await session.detach();
}
