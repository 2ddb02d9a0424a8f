// The colour theme follows the system until the user picks the other one.

import { redraw } from "./view.js";

const STORAGE_KEY = "shoal.theme";
const systemDark = matchMedia("(prefers-color-scheme: dark)");
const { dataset } = document.documentElement;

export function restoreTheme() {
  try {
    dataset.theme = localStorage.getItem(STORAGE_KEY) ?? "";
  } catch {
    // Site data is blocked. Signing in reports that.
  }
  systemDark.addEventListener("change", redraw);
}

export function isDark() {
  return dataset.theme ? dataset.theme === "dark" : systemDark.matches;
}

export function toggleTheme() {
  const dark = !isDark();
  const theme = dark ? "dark" : "light";
  dataset.theme = dark === systemDark.matches ? "" : theme;
  localStorage.setItem(STORAGE_KEY, dataset.theme);
  redraw();
}
