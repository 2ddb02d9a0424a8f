// Ready settings for a synced folder, a network drive and a phone's camera upload.
// A device password is an API token whose label is the device's name.

import { createToken, listTokens } from "../api/access.js";
import { linkOrigin, loginLink, rootFingerprint, trustUrl } from "../api/addresses.js";
import { allPages } from "../api/client.js";
import { homeBucket } from "../api/places.js";
import { currentSession, isAdmin } from "../api/session.js";
import { commandLine } from "../lib/command.js";
import { date } from "../lib/format.js";
import { html, keyed, nothing } from "../lib/lit.js";
import { Resource } from "../lib/resource.js";
import { formDialog } from "../ui/dialog.js";
import { button, card, loaded, notice, pageHeader, userText } from "../ui/elements.js";
import { checkbox, copyField, field } from "../ui/forms.js";
import { linkReach } from "../ui/reach.js";
import { table } from "../ui/table.js";
import { revokeDialog } from "./admin/tokens.js";

/** @import { Token } from "../api/types.js" */

/** @type {import("../lib/routes.js").Page} */
export function devicesPage(_params, signal) {
  const user = currentSession()?.user.name ?? "";
  const devices = new Resource(signal, async (signal) =>
    (await allPages("tokens", listTokens, signal)).filter(
      (token) => token.user === user && (token.device || token.login),
    ),
  );
  const syncPassword = devicePassword(user, "My computer", devices.reload);
  const drivePassword = devicePassword(user, "My network drive", devices.reload);
  const cameraPassword = devicePassword(user, "My phone", devices.reload);

  /** @param {Token} token */
  const revoke = (token) =>
    button("Revoke", () => revokeDialog(token).then(devices.reload), { style: "small" });

  /** @param {Token[]} tokens */
  const deviceTable = (tokens) =>
    tokens.length
      ? table(tokens, ({ id }) => id, [
          { title: "Device", kind: "name", cell: ({ label }) => userText(label || "(no name)") },
          { title: "Connected", cell: ({ created }) => date(created) },
          { title: "Actions", kind: "controls", cell: revoke },
        ])
      : html`<p class="padded muted">No devices are connected.</p>`;

  function syncedFolder() {
    const remote = `shoal://${homeBucket() || "BUCKET"}`;
    return instructions(
      "Synced folder",
      html`Keeps a copy of your files on a computer. Install the <code>shoal</code> program and run
        both commands. When the first asks for a token, paste the device password.
        ${homeBucket() ? nothing : "Replace BUCKET with the name of a bucket."}`,
      [
        setting("Login command", commandLine("shoal", "login", loginLink())),
        setting("Sync command", commandLine("shoal", "folder", "add", "Shoal", remote)),
        syncPassword(),
      ],
    );
  }

  const networkDrive = () =>
    instructions(
      "Network drive",
      html`Opens your files without keeping a copy. In Windows, choose <b>This PC</b>, then
        <b>Map network drive</b>. In the Finder, choose <b>Go</b>, then <b>Connect to Server</b>.`,
      [
        setting("WebDAV address", `${linkOrigin()}/dav/`),
        setting("User name", user),
        drivePassword(),
      ],
    );

  const cameraUpload = () =>
    instructions(
      "Camera upload",
      "Saves new photos automatically. In a phone app that uploads to WebDAV, add an account with these settings and choose a folder. The pictures then appear in Photos.",
      [
        setting("Server address", `${linkOrigin()}/dav/${homeBucket() ? "Home/" : ""}`),
        setting("User name", user),
        cameraPassword(),
      ],
    );

  const homeScreen = () =>
    instructions(
      "Home screen",
      html`Open this address in your phone's browser. Choose <b>Add to Home Screen</b> from the
        Share menu on an iPhone, or from the browser's menu on Android.`,
      [setting("Console address", linkOrigin())],
    );

  return () => html`
    ${pageHeader("Connect a device", "Give each device its own password. If you lose one, revoke it under Your devices.")}
    ${linkReach({ explainsTrust: true })}
    ${linkOrigin().startsWith("https:") ? trustStep() : notice("warn", "Without HTTPS, passwords and files are sent unencrypted.")}
    <div class="halves">${syncedFolder()} ${networkDrive()} ${cameraUpload()} ${homeScreen()}</div>
    ${card("Your devices", loaded(devices, "your devices", deviceTable))}
  `;
}

function trustStep() {
  const url = trustUrl();
  if (!url) return nothing;
  return instructions(
    "Before you start",
    "Open this page once on each new phone or computer, so that it trusts the connection. Check that the certificate has this fingerprint.",
    [setting("Trust page", url), setting("Fingerprint", rootFingerprint())],
  );
}

/**
 * @param {string} title
 * @param {unknown} text
 * @param {unknown[]} settings
 */
function instructions(title, text, settings) {
  return card(
    title,
    html`<div class="padded stack device">
      <p class="muted">${text}</p>
      ${settings}
    </div>`,
  );
}

/**
 * @param {string} label
 * @param {string} value
 */
function setting(label, value) {
  return html`<div class="field"><b>${label}</b>${keyed(value, copyField(label, value))}</div>`;
}

/**
 * Returns a view that offers to create a password, and then shows it until the page closes.
 * @param {string} user
 * @param {string} suggestedName
 * @param {() => unknown} reload
 */
function devicePassword(user, suggestedName, reload) {
  let password = "";
  let lifetime = "";
  const create = () =>
    formDialog({
      title: "New device password",
      action: "Create",
      body: () => [
        field("Device name", "label", { value: suggestedName }),
        isAdmin()
          ? checkbox("Let it administer Shoal and open everyone's files", "admin", false)
          : nothing,
      ],
      async submit(value) {
        const { token, expires } = await createToken(
          { user, label: value("label"), admin: Boolean(value("admin")) },
          { device: true },
        );
        password = token;
        lifetime = expires
          ? `It works until ${date(expires)}. Each sign-in here extends that.`
          : "";
      },
    }).then(reload);
  return () => [
    password
      ? [
          setting("Device password", password),
          html`<small role="status">Copy it now: it is shown only once. ${lifetime}</small>`,
        ]
      : nothing,
    html`<div>
      ${button(password ? "Create another" : "Create device password", create, { icon: "key" })}
    </div>`,
  ];
}
