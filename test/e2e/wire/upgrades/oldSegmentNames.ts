// The command of the upgrade notes that prepares a stopped member for a rollback to 0.15.0.
import { execFileSync } from "node:child_process";

const rollbackLines = [
  "find -L DIR/ -name '??????????.wal' | sort -r | while IFS= read -r file; do",
  `  mv -n "$file" "\${file%.wal}.log" || break`,
  "done",
];

/**
 * @param directory a data directory, or that of --wal-dir.
 * @param preamble shell code that precedes the command.
 */
export function restoreOldSegmentNames(directory: string, preamble = ""): void {
  const command = rollbackLines.join("\n").replace("DIR", '"$0"');
  execFileSync("sh", ["-c", `${preamble}\n${command}`, directory]);
}
