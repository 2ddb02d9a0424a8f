// Finds serious and critical accessibility violations with axe.

import { readFileSync } from "node:fs";
import { createRequire } from "node:module";

const AXE = readFileSync(createRequire(import.meta.url).resolve("axe-core/axe.min.js"), "utf8");

/**
 * @param {import("@playwright/test").Page} page
 * @param {string} [tag] Limits the check to the rules with this tag.
 * @returns {Promise<string[]>}
 */
export async function findViolations(page, tag) {
  if (!(await page.evaluate(() => "axe" in window))) await page.evaluate(AXE);
  return page.evaluate(async (tag) => {
    // `axe.getRules` does not report a rule's impact.
    const skipped = window.axe._audit.rules.filter(
      ({ impact, tags }) => ["minor", "moderate"].includes(impact) || (tag && !tags.includes(tag)),
    );
    // A periodic reload that starts meanwhile would dim its part of the page.
    const undimmed = new CSSStyleSheet();
    undimmed.replaceSync('[aria-busy="true"] { opacity: 1 !important; }');
    document.adoptedStyleSheets.push(undimmed);
    const { violations } = await window.axe.run({
      rules: Object.fromEntries(skipped.map(({ id }) => [id, { enabled: false }])),
      iframes: false,
      preload: false,
      reporter: "no-passes",
    });
    document.adoptedStyleSheets.pop();
    return violations.flatMap(({ id, nodes }) =>
      nodes.map(({ target, any, all, none }) => {
        const reasons = [...any, ...all, ...none].map(({ message }) => message);
        return `${id}: ${target}: ${reasons.join("; ")}`;
      }),
    );
  }, tag);
}
