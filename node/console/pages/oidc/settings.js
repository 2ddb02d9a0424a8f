// The administrator's page for the OpenID Connect provider and its group mappings.

import { listGroups } from "../../api/access.js";
import { getOidcSettings, removeProvider, setProvider } from "../../api/oidc.js";
import { count, date, duration, exactBytes, parseSize } from "../../lib/format.js";
import { html, nothing } from "../../lib/lit.js";
import { Resource } from "../../lib/resource.js";
import { confirmStep, formDialog } from "../../ui/dialog.js";
import {
  button,
  card,
  emptyState,
  facts,
  loaded,
  notice,
  pageHeader,
  userText,
} from "../../ui/elements.js";
import { checkbox, copyField, field, select, sizeField } from "../../ui/forms.js";
import { table } from "../../ui/table.js";

/** @import { Group } from "../../api/types.js" */
/** @import { GroupMapping, OidcProvider, OidcSettings } from "../../api/types.js" */

const DAY_MS = 86_400_000;
const EVERYONE = "Admit everyone who has an account at the provider";

/** @type {import("../../lib/routes.js").Page} */
export function oidcPage(_params, signal) {
  const settings = new Resource(signal, async (signal) => {
    const [stored, { groups }] = await Promise.all([getOidcSettings(signal), listGroups(signal)]);
    return { ...stored, groups };
  });

  /** @type {(label: string, dialog: () => Promise<unknown>, style?: "primary" | "small") => unknown} */
  const action = (label, dialog, style = "small") =>
    button(label, () => dialog().then(settings.reload), { style });

  /**
   * @param {OidcProvider} provider
   * @param {Group[]} groups
   */
  function mappingsCard({ mappings }, groups) {
    /** @type {import("../../ui/table.js").Column<GroupMapping>[]} */
    const columns = [
      { title: "Group at the provider", kind: "name", cell: (it) => userText(it.provider_group) },
      { title: "Group in Shoal", cell: ({ group }) => group },
      {
        title: "Actions",
        kind: "controls",
        cell: (mapping) => action("Remove", () => unmapDialog(mapping)),
      },
    ];
    const hint = groups.length
      ? "People join and leave a mapped group as they do at the provider."
      : html`First <a href="#/groups">create a group</a>.`;
    return card(
      "Group mapping",
      mappings.length
        ? table(mappings, mappingKey, columns)
        : emptyState("user", "No mapped groups", hint),
      groups.length ? action("Map a group", () => mapDialog(groups)) : nothing,
    );
  }

  /** @param {OidcSettings & { groups: Group[] }} settings */
  function view({ provider, redirect_uri, groups, warnings, last_refusal }) {
    const edit = () => providerDialog(provider);
    if (!provider) {
      const setUp = redirect_uri ? action("Set up", edit, "primary") : nothing;
      const hint = "Register Shoal at an OpenID Connect provider, then enter its details here.";
      return [
        redirectCard(redirect_uri),
        card("Provider", emptyState("user", "No provider", hint, setUp)),
      ];
    }
    return [
      warnings.map(warningNotice),
      card("Provider", providerFacts(provider), [
        action("Edit", edit),
        action("Turn off", removeDialog),
      ]),
      last_refusal
        ? card(
            "Last refusal",
            facts({ Time: date(last_refusal.time), Received: userText(last_refusal.detail) }),
          )
        : nothing,
      mappingsCard(provider, groups),
      redirectCard(redirect_uri),
    ];
  }

  return () => html`
    ${pageHeader("Single sign-on", "People sign in with the accounts that they already have. Administrators keep their passwords and tokens.")}
    ${loaded(settings, "the settings", (value) => html`<div class="stack">${view(value)}</div>`)}
  `;
}

/** @param {OidcSettings["warnings"][number]} warning */
function warningNotice({ message, remedy }) {
  const parts = remedy.split("`").map((text, at) => (at % 2 ? html`<code>${text}</code>` : text));
  return notice("warn", html`${userText(message)}. ${parts}`);
}

/** @param {string | null} uri */
function redirectCard(uri) {
  if (!uri) {
    return notice(
      "warn",
      html`Single sign-on needs the cluster's URL. Set it on the
        <a href="#/cluster">Cluster</a> page.`,
    );
  }
  return card(
    "Registration",
    html`<div class="padded stack oidc-registration">
      <p class="muted">At the provider, Shoal is a web application with this redirect URI.</p>
      ${copyField("Redirect URI", uri)}
    </div>`,
  );
}

/** @param {OidcProvider} provider */
function providerFacts({
  label,
  issuer,
  client_id,
  has_client_secret,
  required_group,
  lifetime_ms,
  default_quota_bytes,
}) {
  const lifetime =
    lifetime_ms % DAY_MS ? duration(lifetime_ms) : count(lifetime_ms / DAY_MS, "day");
  return facts({
    Name: userText(label),
    Issuer: userText(issuer),
    "Client ID": userText(client_id),
    "Client secret": has_client_secret ? "Set" : "None",
    "Who may sign in": required_group
      ? html`Members of ${userText(required_group)}`
      : "Everyone with an account at the provider",
    "Access lasts": `${lifetime} after the provider last confirmed an account`,
    "Quota of new users": default_quota_bytes === null ? "None" : exactBytes(default_quota_bytes),
  });
}

/** @param {OidcProvider | null} old */
function advancedFields(old) {
  return html`<details class="oidc-advanced">
    <summary>Advanced</summary>
    <div class="stack">
      ${field("Days of access without the provider", "days", {
        type: "number",
        step: "any",
        value: old ? old.lifetime_ms / DAY_MS : 30,
        hint: "Devices work for this long if the provider is unreachable or gives no refresh token.",
      })}
      ${field("Scopes", "scopes", { value: old?.scopes ?? "openid profile email" })}
      ${checkbox("Add groups and offline_access if the provider offers them", "discover", !old)}
      ${field("User name claim", "name_claim", { value: old?.name_claim ?? "preferred_username" })}
      ${field("Groups claim", "groups_claim", { value: old?.groups_claim ?? "groups" })}
      <div class="field">
        <label for="field-ca">CA certificate</label>
        <textarea
          id="field-ca"
          name="ca"
          rows="3"
          spellcheck="false"
          aria-describedby="field-ca-hint"
          .defaultValue=${old?.ca_cert ?? ""}
        ></textarea>
        <small id="field-ca-hint">PEM. Leave it empty to trust the system's roots.</small>
      </div>
      ${checkbox("Public client, without a secret", "public", old?.has_client_secret === false)}
    </div>
  </details>`;
}

/** @param {OidcProvider | null} old */
function providerDialog(old) {
  const oldQuota = old?.default_quota_bytes ?? null;
  return formDialog({
    title: old ? "Edit provider" : "Set up single sign-on",
    action: "Save",
    body: () => [
      field("Name", "label", { value: old?.label, hint: "It appears on the sign-in button." }),
      field("Issuer URL", "issuer", { value: old?.issuer, placeholder: "https://id.example.net" }),
      field("Client ID", "client_id", { value: old?.client_id }),
      html`<div class="field">
        <label for="field-secret">Client secret</label>
        <input
          id="field-secret"
          name="secret"
          type="password"
          autocomplete="new-password"
          placeholder=${old?.has_client_secret ? "Unchanged" : nothing}
        />
      </div>`,
      field("Required group", "required_group", {
        value: old?.required_group,
        optional: true,
        hint: "Only the members of this group at the provider may sign in.",
      }),
      checkbox(EVERYONE, "everyone", Boolean(old && !old.required_group)),
      sizeField("Quota of new users", oldQuota, { optional: true, placeholder: "No limit" }),
      advancedFields(old),
    ],
    async submit(value) {
      const text = (/** @type {string} */ name) => value(name).trim();
      if (text("secret") && value("public")) {
        throw new Error(
          "A public client has no secret. Remove it, or clear that option under Advanced.",
        );
      }
      if (Boolean(text("required_group")) === Boolean(value("everyone"))) {
        throw new Error(`Either enter a required group, or choose “${EVERYONE}”.`);
      }
      if (old && (old.issuer !== text("issuer") || old.client_id !== text("client_id"))) {
        await confirmStep(
          "Change provider",
          "Change",
          html`With another issuer or client ID, people may get new, empty accounts when they sign
            in. Carry their accounts over with <code>shoal oidc relink</code>.
            ${value("everyone") && "Everyone who has an account there may sign in."}`,
        );
      }
      return setProvider({
        default_quota_bytes: parseSize(value("size")),
        label: text("label"),
        issuer: text("issuer"),
        client_id: text("client_id"),
        client_secret: value("public") ? "" : text("secret") || undefined,
        required_group: text("required_group"),
        lifetime_ms: Math.round(Number(value("days")) * DAY_MS),
        scopes: text("scopes"),
        discover_scopes: value("discover") ? true : undefined,
        name_claim: text("name_claim"),
        groups_claim: text("groups_claim"),
        ca_cert: text("ca"),
      });
    },
  });
}

function removeDialog() {
  return formDialog({
    title: "Turn off single sign-on",
    action: "Turn off",
    danger: true,
    body: () =>
      html`<p>
        Nobody can sign in through the provider any more. Its users keep their files, and their
        sessions and tokens until those expire. To give one a password, unlink and invite them.
      </p>`,
    submit: removeProvider,
  });
}

/** @param {GroupMapping} mapping */
function mappingKey({ provider_group, group }) {
  return `${provider_group}=${group}`;
}

/**
 * Reads the mappings again, so that a page that was open for long undoes no other change.
 * @param {AbortSignal} signal
 * @param {(mappings: GroupMapping[]) => GroupMapping[]} change
 */
async function changeMappings(signal, change) {
  const { provider } = await getOidcSettings(signal);
  await setProvider({ mappings: change(provider?.mappings ?? []) });
}

/** @param {Group[]} groups */
function mapDialog(groups) {
  return formDialog({
    title: "Map a group",
    action: "Save",
    body: () => [
      field("Group at the provider", "theirs", { hint: "Exactly as the groups claim lists it." }),
      select(
        "Group in Shoal",
        "ours",
        groups.map(({ name }) => [name, name]),
      ),
    ],
    submit: (value, signal) =>
      changeMappings(signal, (all) => [
        ...all,
        { provider_group: value("theirs").trim(), group: value("ours") },
      ]),
  });
}

/** @param {GroupMapping} mapping */
function unmapDialog(mapping) {
  return formDialog({
    title: "Remove mapping",
    action: "Remove",
    danger: true,
    body: () =>
      html`<p>
        Members of <b>${userText(mapping.provider_group)}</b> leave <b>${mapping.group}</b> now, or
        at the latest when they next sign in.
      </p>`,
    submit: (_value, signal) =>
      changeMappings(signal, (all) => all.filter((it) => mappingKey(it) !== mappingKey(mapping))),
  });
}
