// The log of administrative actions.

import { listAudit } from "../../api/access.js";
import { date } from "../../lib/format.js";
import { html } from "../../lib/lit.js";
import { PagedResource } from "../../lib/resource.js";
import { button, emptyState, loaded, pageHeader, userText } from "../../ui/elements.js";
import { pager, table } from "../../ui/table.js";

/** @type {import("../../ui/table.js").Column<import("../../api/types.js").AuditRecord>[]} */
const COLUMNS = [
  { title: "Action", kind: "name", cell: ({ detail }) => userText(detail) },
  { title: "User", cell: ({ user }) => user ?? html`<span class="muted">A peer</span>` },
  { title: "Token", cell: ({ token }) => token ?? "None" },
  {
    title: "Time",
    cell: ({ time }) => html`<time datetime=${time} title=${time}>${date(time)}</time>`,
  },
];

/** @type {import("../../lib/routes.js").Page} */
export function auditPage(_params, signal) {
  const pages = new PagedResource(signal, listAudit);
  const empty = emptyState("file", "No entries", "Administrative actions will appear here.");
  return () => html`
    ${pageHeader("Audit log", "Changes to users, tokens, grants, buckets and the cluster, newest first.", button("Refresh", pages.first, { icon: "refresh" }))}
    <div class="card">
      ${loaded(pages, "the audit log", ({ entries }) => (entries.length ? table(entries, ({ id }) => id, COLUMNS) : empty))}
      ${pager(pages)}
    </div>
  `;
}
