import { defineConfig } from "@playwright/test";

const { CHROMIUM, CHROMIUM_SHELL } = process.env;
const args = [
  "--disable-gpu",
  "--disable-quic",
  "--no-first-run",
  "--disable-background-networking",
  "--disable-component-update",
  "--disable-sync",
  // The console must work offline.
  "--no-proxy-server",
  "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1",
];

export default defineConfig({
  workers: 1,
  forbidOnly: true,
  reporter: "list",
  // These only end a test that hangs. Nothing is expected to come near them.
  timeout: 300_000,
  expect: { timeout: 60_000 },
  use: {
    actionTimeout: 60_000,
    viewport: { width: 1440, height: 900 },
    screenshot: "only-on-failure",
    launchOptions: { executablePath: CHROMIUM, args },
  },
  projects: [
    // Chromium builds a whole window for each test. Its headless shell does not, but has no PDF viewer.
    {
      name: "tests",
      testDir: "tests",
      grepInvert: /@pdf/,
      use: { launchOptions: { executablePath: CHROMIUM_SHELL || CHROMIUM, args } },
    },
    { name: "pdf", testDir: "tests", grep: /@pdf/ },
    { name: "screenshots", testDir: "screenshots", timeout: 900_000 },
  ],
});
