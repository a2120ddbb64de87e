// The machine and the commit that a result was measured on.
import { execFileSync } from "node:child_process";
import { createRequire } from "node:module";
import { cpus, loadavg, release, totalmem } from "node:os";

export interface MachineFacts {
  readonly cpu: string;
  readonly cores: number;
  readonly memoryGiB: number;
  readonly kernel: string;
  readonly node: string;
  /** One-minute load before the run. */
  readonly load: number;
  /** Short hash, with a plus when files differ from it; empty outside of a checkout. */
  readonly commit: string;
  /** The benchmark's version, and when its command started. Files before 0.4.0 have neither. */
  readonly version?: string;
  readonly date?: string;
}

export function machineFacts(): MachineFacts {
  const [first] = cpus();
  return {
    cpu: first?.model.trim() ?? "unknown",
    cores: cpus().length,
    memoryGiB: Math.round(totalmem() / 2 ** 30),
    kernel: release(),
    node: process.version,
    load: Math.round((loadavg()[0] ?? 0) * 100) / 100,
    commit: commit(),
    version: ownVersion(),
    date: new Date().toISOString(),
  };
}

export const ownVersion = (): string =>
  createRequire(import.meta.url)("quorlet/package.json").version;

function commit(): string {
  // An installed package would report the commit of the project around it.
  if (import.meta.dirname.includes("node_modules")) return "";

  try {
    const git = (...args: string[]) =>
      execFileSync("git", args, {
        cwd: import.meta.dirname,
        encoding: "utf8",
        stdio: ["ignore", "pipe", "ignore"],
      }).trim();
    const changed = git("status", "--porcelain", "--untracked-files=no") === "" ? "" : "+";
    return git("rev-parse", "--short", "HEAD") + changed;
  } catch {
    return "";
  }
}
