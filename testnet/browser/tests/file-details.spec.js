// Uploads keep a file's date, and get a media type even if the browser knows none.
// The details also say which machines hold the file.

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

test("the details say where a file is kept", async ({ ui, page, cluster, expectedErrors }) => {
  const card = ui.region("Details");
  await cluster.api("PUT", "buckets/held");
  await cluster.put("held", "a/b.txt", "Keep this. ".repeat(1000));
  await ui.signIn("object", { bucket: "held", key: "a/b.txt" });
  await expect(card.getByRole("listitem")).toHaveText(["a0", "a1", "a2"]);
  // The three peers share one machine.
  await expect(card).toContainText("It could be lost if one machine fails.");

  const holders = Array.from({ length: 48 }, (_, index) => ({
    name: `<b>desk-${index}`,
    blocks: 9,
    confirmed: index % 8 > 0,
  }));
  const json = { blocks: 90, partial: true, unreadable_blocks: 0, failures_tolerated: 2, holders };
  let status = 200;
  await page.route("**/api/v1/holders/**", (route) => route.fulfill({ status, json }));
  await page.reload();
  await expect(card).toContainText("any 2 of the machines that are on. Only the beginning");
  await ui.screenshot("many-holders");
  await card.getByText("48 machines (6 off)").click();
  await expect(card.getByRole("listitem").last()).toHaveText("<b>desk-47 (part of it)");
  await ui.capture("many-holders");

  json.unreadable_blocks = 1;
  await page.reload();
  await expect(card).toContainText("cannot be read right now");
  await expect(card).not.toContainText("survives");
  await ui.screenshot("unreadable");

  expectedErrors.push(/status of 500.*holders/);
  status = 500;
  await page.reload();
  await expect(card).toContainText(/Size.*Kept on\s*Unknown/s);
});
