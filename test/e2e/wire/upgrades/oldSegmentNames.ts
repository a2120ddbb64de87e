// The command of the upgrade notes that prepares a stopped member for a rollback to 0.15.0.
import { execFileSync } from "node:child_process";

const rollbackCommand = `find DIR -name '??????????.wal' -exec sh -c 'mv -n "$0" "\${0%.wal}.log"' {} \\;`;

/** @param directory a data directory, or that of --wal-dir. */
export function restoreOldSegmentNames(directory: string): void {
  execFileSync("sh", ["-c", rollbackCommand.replace("DIR", ".")], { cwd: directory });
}
