// Share links, the pages that visitors see, and ZIP downloads.

import { expect, test } from "../support/fixtures.js";
import { seededBytes, svg } from "../support/samples.js";
import { createLink } from "../support/sharing.js";
import { expectArchive } from "../support/zip.js";

async function share(cluster, document) {
  return (await cluster.api("POST", "shares", document)).path;
}

test("a file is shared, opened through another peer and revoked", async ({
  ui,
  page,
  cluster,
  expectedErrors,
}) => {
  await cluster.put("postcards", "coast/harbour.svg", svg(), { type: "image/svg+xml" });
  await ui.signIn("object", { bucket: "postcards", key: "coast/harbour.svg" });
  await expect(ui.region("Sharing")).toContainText("Private.");
  await ui.click("Share", ui.region("Sharing"));
  await ui.inspect("share-dialog");
  await ui.click("Link options");
  await ui.submit("Create link", { Label: "For Kim" });
  const field = ui.dialog.getByRole("textbox", { name: "Link", exact: true });
  const url = cluster.nodes[1].http + new URL(await field.inputValue()).pathname;
  await expect(field).toHaveJSProperty("scrollLeft", 0);
  await ui.inspect("share-created");
  await ui.complete("Done");
  await ui.link("1 link").click();
  await expect(ui.row("For Kim")).toContainText("Active");
  await ui.inspect("links");

  await page.goto(url);
  await expect(page.getByRole("img", { name: "harbour.svg" })).toHaveJSProperty(
    "naturalWidth",
    640,
  );
  await ui.inspect("visitor-file");
  const { name, bytes } = await ui.download(() => ui.link("Download").click());
  expect([name, bytes.toString()]).toEqual(["harbour.svg", svg()]);

  await ui.open("links", { bucket: "postcards" });
  await ui.click("Remove link to harbour.svg");
  await ui.complete("Remove");
  await expect(page.getByText("No links")).toBeVisible();
  expectedErrors.push(/status of 404.*\/s\//);
  await page.goto(url);
  await expect(page.getByRole("heading")).toHaveText("This link is not available");
  await ui.inspect("visitor-gone");
});

test("Done applies a link's options, and Escape asks", async ({ ui, page, cluster }) => {
  await cluster.put("payslips", "may.txt", "1,000");
  const links = async () => (await cluster.api("GET", "shares?bucket=payslips")).shares;
  const replace = ui.dialog.getByLabel("Replace the previous link");
  await ui.signIn("folder", { bucket: "payslips" });
  await ui.act("Share", "may.txt");
  const openUrl = await createLink(page);
  await ui.click("Link options");
  await expect(replace).toBeChecked();
  await ui.dialog.getByLabel("Expires").selectOption("In 1 day");
  await ui.dialog.getByLabel("Password").fill("for the accountant");
  await page.keyboard.press("Escape");
  await expect(ui.dialog.getByRole("alert").first()).toContainText("Discard what you entered?");
  await ui.screenshot("link-draft");
  await ui.submit("Done");
  await expect(ui.region("Links").getByRole("listitem")).toHaveText([/and its password/]);
  await ui.screenshot("link-replaced");
  await ui.complete("Done");
  const [link] = await links();
  expect(Date.parse(link.expires) - Date.parse(link.created)).toBe(86_400_000);
  expect((await fetch(openUrl)).status).toBe(404);

  // An earlier link may have been sent to someone.
  await ui.act("Share", "may.txt");
  await ui.click("Link options");
  await expect(replace).not.toBeChecked();
  await ui.complete("Cancel", { Label: "never made" });
  expect(await links()).toEqual([link]);

  // A password is meant to close an open link, also one from an earlier visit.
  await ui.act("Share", "may.txt");
  const laterUrl = await createLink(page);
  await ui.complete("Done");
  await ui.act("Share", "may.txt");
  await ui.click("Link options");
  await ui.dialog.getByLabel("Password").fill("for the auditor");
  await expect(replace).toBeChecked();
  await ui.submit("Done");
  await expect.poll(async () => (await fetch(laterUrl)).status).toBe(404);
});

test("a fixed link keeps the file as it was", async ({ ui, page, cluster }) => {
  await cluster.put("offers", "offer.txt", "first offer");
  await ui.signIn("object", { bucket: "offers", key: "offer.txt" });
  await ui.click("Share", ui.region("Sharing"));
  await ui.click("Link options");
  await ui.dialog.getByLabel("Visitors see").selectOption("Only the file as it is now");
  await ui.inspect("share-fixed-options");
  await ui.submit("Create link", { Label: "For the buyer" });
  await expect(ui.dialog).toContainText("It shows the file as it was on");
  const url = await ui.dialog.getByRole("textbox", { name: "Link", exact: true }).inputValue();
  await ui.inspect("share-fixed");
  await ui.complete("Done");
  await ui.link("1 link").click();
  await expect(ui.row("For the buyer")).toContainText("Can view one version");

  await cluster.put("offers", "offer.txt", "private notes");
  await page.goto(cluster.url + new URL(url).pathname);
  const { bytes } = await ui.download(() => ui.link("Download").click());
  expect(bytes.toString()).toBe("first offer");
});

test("a folder with a password is browsed and downloaded", async ({
  ui,
  page,
  cluster,
  expectedErrors,
}) => {
  const files = {
    "<img src=x onerror=alert(1)>.txt": Buffer.from("text"),
    "day 1/fjørd.raw": seededBytes(1, 3_000_000),
    "notes.txt": Buffer.from("notes"),
  };
  for (const [name, content] of Object.entries(files)) {
    await cluster.put("journeys", `2024/${name}`, content);
  }
  const document = { bucket: "journeys", key: "2024/", password: "northern lights" };
  const path = await share(cluster, { ...document, expires_in_ms: 86_400_000 });
  await page.goto(`${cluster.url}${path}/day%201/`);
  await ui.inspect("visitor-password");
  expectedErrors.push(/status of 403.*\/s\//);
  await page.getByLabel("Password").fill("southern lights");
  await ui.click("Open");
  await expect(page.getByRole("alert")).toContainText("wrong");
  await page.getByLabel("Password").fill(document.password);
  await ui.click("Open");
  await ui.link("fjørd.raw").click();
  await expect(page.getByText("No preview")).toBeVisible();
  await ui.inspect("visitor-nested-file");

  // The cookie from the first peer is valid on the others.
  await page.goto(cluster.nodes[2].http + path);
  await expect(ui.link("<img src=x onerror=alert(1)>.txt")).toBeVisible();
  await ui.inspect("visitor-folder");
  const { name, bytes } = await ui.download(() => ui.link("Download as ZIP").click());
  expect(name).toBe("2024.zip");
  expectArchive(bytes, {
    "_img src=x onerror=alert(1)_.txt": files["<img src=x onerror=alert(1)>.txt"],
    "day 1/fjørd.raw": files["day 1/fjørd.raw"],
    "notes.txt": files["notes.txt"],
  });
});

test("a drop box takes files up to its limit", async ({ ui, page, cluster }) => {
  await cluster.put("letterbox", "in/cv.txt", "the owner's");
  const upload = { max_bytes: 1000 };
  await page.goto(
    cluster.url + (await share(cluster, { bucket: "letterbox", key: "in/", upload })),
  );
  await expect(page.locator("body")).not.toContainText("cv.txt");
  await ui.choose("Choose files", [
    { name: "cv.txt", mimeType: "text/plain", buffer: Buffer.from("a visitor's") },
    { name: "large.bin", mimeType: "text/plain", buffer: seededBytes(2, 1000) },
  ]);
  await expect(page.getByRole("listitem")).toContainText(["Sent", "no room"]);
  await ui.inspect("visitor-drop-box");
  expect(await cluster.keys("letterbox")).toEqual(["in/cv (2).txt", "in/cv.txt"]);
  expect(await cluster.text("letterbox", "in/cv (2).txt")).toBe("a visitor's");
});

test("a folder becomes a drop box", async ({ ui, cluster }) => {
  await cluster.put("homework", "week 1/task.txt", "task");
  await share(cluster, { bucket: "homework", key: "week 1/", password: "for the class" });
  await ui.signIn("folder", { bucket: "homework" });
  await ui.act("Share", "week 1/");
  await expect(ui.region("Links")).toContainText("and its password");
  await ui.click("Link options");
  await ui.dialog.getByLabel("Visitors can").selectOption("upload");
  await expect(ui.dialog.getByLabel("File limit")).toBeVisible();
  await ui.inspect("share-drop-box");
  await ui.submit("Create link", { "Size limit in GiB": "0.5", Label: "Answers" });
  await expect(ui.dialog).toContainText("add up to 512 MiB");
  await ui.complete("Done");
  await ui.open("shared", { by: "me", bucket: "homework" });
  await expect(ui.row("Answers")).toContainText("0 files, 0 B of 512 MiB");
  await ui.inspect("links-folder");
});

test("a published folder gets no drop box", async ({ ui, cluster, expectedErrors }) => {
  expectedErrors.push(/status of 400.*shares/);
  await cluster.put("bulletins", "news/a.txt", "a");
  await cluster.api("PUT", "buckets/bulletins/public?prefix=news/");
  await ui.signIn("folder", { bucket: "bulletins" });
  await ui.act("Share", "news/");
  await ui.click("Link options");
  await ui.dialog.getByLabel("Visitors can").selectOption("upload");
  await expect(ui.dialog.getByLabel("File limit")).toBeVisible();
  await ui.submit("Done");
  await expect(ui.region("Links").getByRole("alert")).toContainText("would be public");
});

test("a password and a drop box work without JavaScript", async ({ browser, cluster }) => {
  await cluster.api("PUT", "buckets/plain-forms");
  const document = { bucket: "plain-forms", key: "", password: "no scripts here", upload: {} };
  const context = await browser.newContext({ javaScriptEnabled: false });
  const page = await context.newPage();
  await page.goto(cluster.url + (await share(cluster, document)));
  await page.getByLabel("Password").fill(document.password);
  await page.getByRole("button", { name: "Open" }).click();
  const file = { name: "scan.pdf", mimeType: "application/pdf", buffer: seededBytes(3, 2e6) };
  await page.getByLabel("Choose a file").setInputFiles(file);
  await page.getByRole("button", { name: "Send" }).click();
  await expect(page.getByRole("status")).toHaveText("Your file was sent.");
  await page.screenshot({ path: test.info().outputPath("visitor-drop-box-plain.png") });
  expect((await cluster.read("plain-forms", "scan.pdf")).equals(file.buffer)).toBe(true);
  await context.close();
});

test("a short and a long selection both download as a ZIP", async ({
  ui,
  page,
  cluster,
  expectedErrors,
}) => {
  const names = Array.from({ length: 40 }, (_, index) => `${index} ${"long name ".repeat(20)}.txt`);
  await Promise.all(names.map((name) => cluster.put("bundles", `all/${name}`, name)));
  await ui.signIn("folder", { bucket: "bundles", prefix: "all/" });
  const start = (selected) =>
    page.evaluate(async (selected) => {
      const main = document.querySelector("script[type=module]").src;
      const { downloadZip } = await import(new URL("ui/download-zip.js", main).href);
      await downloadZip("bundles", "all/", selected);
    }, selected);
  for (const selected of [names.slice(0, 2), names.slice(1)]) {
    const { name, bytes } = await ui.download(() => start(selected));
    expect(name).toBe("all.zip");
    expectArchive(bytes, Object.fromEntries(selected.map((it) => [it, Buffer.from(it)])));
  }
  expectedErrors.push(/status of 404.*\/zip\//);
  await start(["gone.txt"]);
  await expect(page.getByText('cannot archive "gone.txt"')).toBeVisible();
});

test("a drop box follows its renamed folder", async ({ ui, cluster }) => {
  await cluster.put("renamed", "inbox/a", "a");
  await share(cluster, { bucket: "renamed", key: "inbox/", upload: {} });
  await ui.signIn("folder", { bucket: "renamed" });
  await ui.act("Rename", "inbox/");
  await ui.complete("Rename", { "New name": "wedding" });
  const { shares } = await cluster.api("GET", "shares?bucket=renamed");
  expect(shares).toMatchObject([{ key: "wedding/", state: "active" }]);
});
