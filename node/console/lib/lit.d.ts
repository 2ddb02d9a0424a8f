// Types for lit.js, from the npm package that vendor/ is copied from.

export { html, nothing, render } from "lit-html/lit-html.js";
export { keyed } from "lit-html/directives/keyed.js";
export { live } from "lit-html/directives/live.js";
export { repeat } from "lit-html/directives/repeat.js";
