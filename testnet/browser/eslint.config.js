// Lints the console and its tests. Paths are relative to the repository root.

import js from "@eslint/js";
import lit from "eslint-plugin-lit";
import globals from "globals";

export default [
  { ignores: ["node/console/vendor", "testnet/browser/test-results"] },
  js.configs.recommended,
  {
    languageOptions: { globals: globals.browser },
    rules: {
      curly: ["error", "multi-line"],
      eqeqeq: "error",
      "no-var": "error",
      "prefer-const": "error",
    },
  },
  { files: ["node/console/**/*.js"], ...lit.configs["flat/recommended"] },
  { files: ["node/console/**/*.js"], rules: { "no-console": "error", "no-alert": "error" } },
  {
    files: ["testnet/browser/**/*.js"],
    languageOptions: { globals: globals.node },
    // Playwright requires an object pattern even for a fixture without dependencies.
    rules: { "no-empty-pattern": ["error", { allowObjectPatternsAsParameters: true }] },
  },
];
