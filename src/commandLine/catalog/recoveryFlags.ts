// The flags with which `init` and `autojoin` create a cluster from a continuous backup.
import { flag } from "../flags/serverFlag.ts";

const positive = [1, Number.MAX_SAFE_INTEGER] as const;

export const recoveryFlags = {
  "from-backup": flag("", "restore the data from this directory or s3://BUCKET/PATH"),
  "to-time": flag("", "restore the state at this time instead of the latest one"),
  "to-revision": { ...flag("", "restore the state at this revision"), range: positive },
  period: { ...flag("", "restore from this period, as shown by backup list"), range: positive },
  "key-file": flag("", "file from age-keygen with the backup's encryption key"),
  drill: flag(
    false,
    "only test the recovery: running typed clients refuse the new cluster, and it cannot be backed up to that backup",
  ),
};

export const autojoinRecoveryFlags = {
  ...recoveryFlags,
  "newest-period": {
    ...flag("", "newest period of the backup; required to restore an earlier one"),
    range: positive,
  },
};

/**
 * Only `autojoin` reads these, so that a forgotten variable cannot change the meaning of `init`.
 */
export const recoveryVariables: Readonly<Record<keyof typeof autojoinRecoveryFlags, string>> = {
  "from-backup": "QUORLET_FROM_BACKUP",
  "to-time": "QUORLET_TO_TIME",
  "to-revision": "QUORLET_TO_REVISION",
  period: "QUORLET_PERIOD",
  "key-file": "QUORLET_BACKUP_KEY_FILE",
  drill: "QUORLET_DRILL",
  "newest-period": "QUORLET_NEWEST_PERIOD",
};
