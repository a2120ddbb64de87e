// Names a server's process after its command, so that pgrep, pidof and killall find it.
import { readFileSync, writeFileSync } from "node:fs";
import { programName } from "../clientLine.ts";

export function nameProcess(): void {
  const name = programName(process.argv);
  if (name !== "etcd" && name !== "quorlet") return;
  // The title replaces the command line, in which scripts also search for flags, and cannot be
  // longer than it. The absolute path in `process.argv` would therefore cut off the last flags.
  if (process.platform === "darwin") process.title = [name, ...process.argv.slice(2)].join(" ");
  if (process.platform !== "linux") return;
  try {
    const typed = readFileSync("/proc/self/cmdline", "utf8").split("\0");
    process.title = typed.slice(-process.argv.length, -1).join(" ");
    writeFileSync("/proc/self/comm", name);
  } catch {
    // /proc is missing or read-only.
  }
}
