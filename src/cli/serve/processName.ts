// Names a server's process after its command, so that pgrep, pidof and killall find it.
import { writeFileSync } from "node:fs";
import { programName } from "../clientLine.ts";

export function nameProcess(): void {
  const name = programName(process.argv);
  if (name !== "etcd" && name !== "quorlet") return;
  // The title replaces the command line, in which scripts also search for flags.
  process.title = process.argv.slice(1).join(" ");
  try {
    if (process.platform === "linux") writeFileSync("/proc/self/comm", name);
  } catch {
    // /proc is missing or read-only.
  }
}
