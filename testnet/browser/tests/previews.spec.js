// Previews of text in any common encoding and of documents, and the names of a file's versions.

import { execFileSync } from "node:child_process";
import { expect, test } from "../support/fixtures.js";
import { wordDocument } from "../support/zip.js";

const GERMAN = "Name;Straße;Betrag\r\nMüller;Höhenweg  7;\t12 €\r\n";
const RUSSIAN = "Список покупок на завтра:\n  молоко, хлеб и немного сыра для бабушки\n";

function encode(text, codec) {
  const script = `import sys; sys.stdout.buffer.write(sys.stdin.buffer.read().decode().encode("${codec}"))`;
  return execFileSync("python3", ["-c", script], { input: text });
}

/** Signs in, and returns a function that stores a file in a new bucket and opens its page. */
async function previewer(ui, bucket, index_contents) {
  await ui.cluster.api("PUT", `buckets/${bucket}`, { index_contents });
  await ui.signIn();
  return async (key, body) => {
    await ui.cluster.put(bucket, key, body, { type: "application/octet-stream" });
    await ui.open("object", { bucket, key });
    await expect(ui.page.getByRole("heading", { level: 1 })).toHaveText(key);
  };
}

function expectText(ui, text) {
  return expect(ui.region("Preview").locator("pre")).toHaveJSProperty("textContent", text);
}

test("text keeps its letters and layout in every common encoding", async ({ ui }) => {
  const show = await previewer(ui, "encodings", false);
  for (const [codec, text] of [
    ["cp1252", GERMAN],
    ["cp1250", "Zażółć gęślą jaźń, powiedział ojciec do córki. Będą święta.\n"],
    ["cp1251", RUSSIAN],
    ["koi8_r", RUSSIAN],
    ["cp1253", "Καλημέρα, αύριο θα πάμε στη θάλασσα με τα παιδιά.\n"],
    ["shift_jis", "明日の買い物リストです。牛乳とパンを買います。\n"],
    ["iso2022_jp", "明日の買い物リストです。\n"],
    ["gbk", "明天的购物清单：牛奶、面包和一些水果。我们下午去商店。\n"],
    ["big5", "明天的購物清單：牛奶、麵包和一些水果。我們下午去商店。\n"],
    ["euc_kr", "내일 장보기 목록입니다. 우유와 빵을 사세요.\n"],
  ]) {
    await show(`${codec}.txt`, encode(text, codec));
    await expectText(ui, text);
  }
  await ui.inspect("preview-encoding");
});

test("Unicode needs no choice, and another encoding can be changed", async ({ ui, page }) => {
  const show = await previewer(ui, "unindexed", false);
  const encoding = page.getByLabel("Encoding");
  for (const codec of ["utf_8", "utf_8_sig", "utf_16"]) {
    for (const [language, text] of Object.entries({ de: GERMAN, ru: RUSSIAN })) {
      await show(`${codec}-${language}.csv`, encode(text, codec));
      await expectText(ui, text);
      await expect(encoding).toBeHidden();
    }
  }
  // The preview ends in the middle of a character.
  await show("long.txt", `a${"é".repeat(70_000)}`);
  await expectText(ui, `a${"é".repeat(65_535)}`);

  await show("western.csv", encode(GERMAN, "cp1252"));
  await expectText(ui, GERMAN);
  await show("cyrillic.txt", encode(RUSSIAN, "cp1251"));
  await expectText(ui, RUSSIAN);
  await expect(encoding).toHaveValue("windows-1251");
  await encoding.selectOption("koi8-u");
  await expectText(ui, new TextDecoder("koi8-u").decode(encode(RUSSIAN, "cp1251")));

  await show("letter.docx", wordDocument("Dear Ann"));
  await expect(ui.region("Preview")).toContainText("only in folders where search looks inside");
});

test("a document shows its indexed text, or says why it has none", async ({ ui, page }) => {
  const show = await previewer(ui, "paperwork", true);
  const preview = ui.region("Preview");
  await page.route("**/text-status/**", (route) => route.fulfill({ json: { state: "pending" } }));
  await show("letter.docx", wordDocument("Dear Ann, &lt;b&gt;thank you&lt;/b&gt;"));
  await expect(preview).toContainText("Reading the file");
  await page.unroute("**/text-status/**");
  await expect(preview.locator("pre")).toHaveText("Dear Ann, <b>thank you</b>");
  await ui.inspect("preview-document");

  await show("note.rtf", String.raw`{\rtf1\ansi Caf\'e9 at {\b noon}}`);
  await expect(preview.locator("pre")).toHaveText("Café at noon");
  await show("blank.docx", wordDocument(""));
  await expect(preview).toContainText("the file contains no text");
  await show("program", Buffer.alloc(64));
  await expect(preview).toContainText("This is a binary file");
});

test("a version is named by its date", async ({ ui, cluster }) => {
  await cluster.put("drafts-by-date", "a.txt", "first");
  await cluster.put("drafts-by-date", "a.txt", "second");
  await ui.signIn("object", { bucket: "drafts-by-date", key: "a.txt" });
  await expect(ui.region("Versions").locator("td.name")).toHaveText([
    /\d{4}, \d+:\d\d.*Current/s,
    /\d{4}, \d+:\d\d/,
  ]);
  await ui.inspect("versions");
  await ui.click("Restore");
  await expect(ui.dialog.getByRole("heading")).toHaveText("Restore this version");
});
