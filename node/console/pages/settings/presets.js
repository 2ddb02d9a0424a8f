// Ready-made policy statements. `shoal bucket policy allow` writes the same ones.

/** @import { Statement } from "../../api/types.js" */
/** @typedef {{ bucket: string, folder: string, user: string }} Scope */

const DOWNLOAD = ["s3:GetObject"];
// Like a grant, a user's presets cover versions. The trash and renaming an edited file need them.
const READ = [...DOWNLOAD, "s3:GetObjectVersion"];
const DELETE = ["s3:DeleteObject", "s3:DeleteObjectVersion"];
const WRITE = ["s3:PutObject", ...DELETE, "s3:AbortMultipartUpload", "s3:ListMultipartUploadParts"];

/** @satisfies {Record<string, (scope: Scope) => Statement[]>} */
export const PRESETS = {
  "Anyone downloads": (scope) => [onObjects("public-read", "Allow", "*", DOWNLOAD, scope)],
  "User reads": (scope) => forUser(READ, scope),
  "User reads and writes": (scope) => forUser([...READ, ...WRITE], scope),
  "Nobody deletes": (scope) => [onObjects("no-delete", "Deny", "*", DELETE, scope)],
};

/**
 * @param {string} name
 * @param {string} Effect
 * @param {unknown} Principal
 * @param {string[]} Action
 * @param {Scope} scope
 * @returns {Statement}
 */
function onObjects(name, Effect, Principal, Action, { bucket, folder }) {
  const Sid = folder ? `${name}:${folder}` : name;
  return { Sid, Effect, Principal, Action, Resource: `arn:aws:s3:::${bucket}/${folder}*` };
}

/**
 * @param {string[]} actions
 * @param {Scope} scope
 */
function forUser(actions, scope) {
  const { bucket, folder, user } = scope;
  if (!user) throw new Error("Enter a user for this preset.");
  const access = onObjects(
    `user:${user}`,
    "Allow",
    { AWS: `arn:aws:iam:::user/${user}` },
    actions,
    scope,
  );
  const listing = {
    ...access,
    Action: ["s3:ListBucket", "s3:ListBucketVersions"],
    Resource: `arn:aws:s3:::${bucket}`,
    Condition: { StringLike: { "s3:prefix": `${folder}*` } },
  };
  return [access, listing];
}

/**
 * Returns the policy in `text` with a preset's statements appended.
 * @param {string} text
 * @param {keyof typeof PRESETS} preset
 * @param {Scope} scope
 */
export function withPreset(text, preset, scope) {
  if (/[*?$]/.test(scope.folder)) {
    throw new Error("Name the folder without *, ? or $, which have a meaning in a policy.");
  }
  const folder = scope.folder.replace(/[^/]$/, "$&/");
  const added = PRESETS[preset]({ ...scope, folder });
  let policy;
  try {
    policy = text.trim() ? JSON.parse(text) : { Version: "2012-10-17" };
  } catch (cause) {
    throw new Error("The document is not valid JSON. Correct or clear it first.", { cause });
  }
  return { ...policy, Statement: [policy?.Statement ?? [], added].flat() };
}
