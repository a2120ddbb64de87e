// What an operator can do about a damaged or missing file that stops a member's start.

const replace = "replace the member. If no other member has its data,";
const save = "quorlet snapshot save FILE --data-dir DIR --allow-stale";

export const remedies = {
  /** For the log, and for the small files without which it cannot be trusted. */
  log: `${replace} run ${save} --store-only, and restore that file`,
  store: `${replace} restore a backup or a snapshot`,
  /** For the files of `init` and `join`. */
  keys: `${replace} run ${save}, and restore that file`,
  sharedKeys: `copy it from another member, or ${replace} run ${save}, and restore that file`,
} as const;
