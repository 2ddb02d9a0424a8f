// Uploads keep a file's date, and get a media type even if the browser knows none.

import { expect, test } from "../support/fixtures.js";

const MTIME = "1000000000.25";

/** Chooses files that have no type. Playwright's own files always have one. */
async function choose(page, open, sizes) {
  const [chooser] = await Promise.all([page.waitForEvent("filechooser"), open()]);
  await chooser.element().evaluate(
    (input, [sizes, lastModified]) => {
      const transfer = new DataTransfer();
      for (const [name, size] of Object.entries(sizes)) {
        transfer.items.add(new File([new Uint8Array(size)], name, { lastModified }));
      }
      input.files = transfer.files;
      input.dispatchEvent(new Event("change"));
    },
    [sizes, MTIME * 1000],
  );
}

async function details(cluster, bucket) {
  const { objects } = await cluster.api("GET", `objects/${bucket}?metadata=true`);
  return objects.map((object) => `${object.content_type} ${object.metadata?.mtime}`);
}

test("small and large uploads keep their details", async ({
  ui,
  page,
  cluster,
  expectedErrors,
}) => {
  // The content is not real media.
  expectedErrors.push(/status of 400.*\/thumbnails\//);
  await cluster.api("PUT", "buckets/phone");
  await ui.signIn("folder", { bucket: "phone" });
  await choose(page, () => ui.click("Upload files"), { "a.HEIC": 100, "b.MOV": 9 * 2 ** 20 });
  await expect(ui.uploads).toContainText("2 of 2 files uploaded");
  expect(await details(cluster, "phone")).toEqual([
    `image/heic ${MTIME}`,
    `video/quicktime ${MTIME}`,
  ]);
  await expect(ui.row("a.HEIC")).toContainText("2001");
  await ui.capture("dated-folder");
  await ui.open("object", { bucket: "phone", key: "a.HEIC" });
  await expect(ui.region("Details")).toContainText("2001");
  await ui.capture("dated-file");
});

test("a drop box keeps a file's details", async ({ ui, page, cluster }) => {
  await cluster.api("PUT", "buckets/party");
  const { path } = await cluster.api("POST", "shares", { bucket: "party", key: "", upload: {} });
  await page.goto(cluster.url + path);
  await choose(page, () => ui.click("Choose files"), { "a.HEIC": 100 });
  await expect(page.getByRole("listitem")).toContainText("Sent");
  expect(await details(cluster, "party")).toEqual([`image/heic ${MTIME}`]);
});
