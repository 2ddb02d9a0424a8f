// Rewords the peer's errors for people who know folders and files, but not buckets or the CLI.
// A message is replaced as a whole, because replacing single words would also change file names.

import { count, exactBytes } from "./format.js";

const GONE = "It may have been moved or deleted, or is no longer shared with you.";

/** @type {[pattern: RegExp, message: string][]} */
const MESSAGES = [
  [/^bucket \S+ does not exist/, `This folder does not exist. ${GONE}`],
  [/^object .* does not exist$/s, `This file does not exist. ${GONE}`],
  [
    /^files, old versions and the trash together/,
    "Old versions and deleted files take too much space. The owner can empty the trash.",
  ],
  [/^user \S+ may own at most/, "Your account may not have more storage. Ask an administrator."],
  [
    /^permission denied: what is shared with you/,
    "This is not shared with you, or the share does not allow it.",
  ],
  [/^the history of bucket /, "The history of this folder does not reach back to that time."],
  [/^bucket \S+ is unversioned/, "This folder keeps no deleted files or older versions."],
  [
    / versions and bucket \S+ keeps \d+/,
    "The destination keeps too few versions for this file's history. Copy the file instead.",
  ],
  [
    /^every object in bucket /,
    "Everything in this folder is public. Move the file elsewhere to make it private.",
  ],
  [
    /^(the bucket's|bucket \S+ has a) public access block/,
    "Links and public access are turned off for this folder.",
  ],
  [/^too many (links|grants|shares) .*\bbucket\b/, "There are too many shares. Remove some first."],
  [
    /^the destination already has files/,
    "That folder already has files. Choose another name, or start from those files.",
  ],
  [/^the destination overlaps /, "That folder already holds a followed copy. Choose another name."],
  [
    /^a follow's destination cannot overlap/,
    "A followed copy must stay apart from published folders. To publish one, choose Publish my copy when you follow it.",
  ],
  [
    /^the origin publishes only to friends/,
    "Your friend shows these files only to friends, so you cannot publish them here.",
  ],
];

const QUOTA = /^(?:bucket|user) \S+ would exceed (?:its|their) quota of (\d+) (bytes|objects)/;
const STORAGE_TERMS = /\b(buckets?|CIDs?|replicas?|class|blocks?|quorum)\b/;

/**
 * @param {number} status
 * @param {string} detail The peer's message, which is returned if it needs no rewording.
 */
export function plainError(status, detail) {
  const [, limit, unit] = QUOTA.exec(detail) ?? [];
  if (unit === "objects") {
    return `The limit of ${count(Number(limit), "file")} is reached. Delete files, or ask an administrator to raise it.`;
  }
  if (unit === "bytes") {
    return `The storage limit of ${exactBytes(Number(limit))} is too small for this. Delete files and empty the trash, choose “Thin history” in the settings if it is off, or ask an administrator for more space.`;
  }
  const known = MESSAGES.find(([pattern]) => pattern.test(detail));
  if (known) return known[1];
  if (!STORAGE_TERMS.test(detail)) return detail;
  if (status === 403) return "You do not have permission to do this. Ask the folder's owner.";
  if (status === 507) {
    const disk = /the (system disk of .+?) is full/.exec(detail)?.[1];
    return `The ${disk ?? "storage"} is full. Tell your administrator.`;
  }
  if (status < 500) return detail;
  return "The storage is not available right now. Try again, and tell your administrator if this continues.";
}
