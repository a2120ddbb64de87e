// Sets the title of the process: pgrep, pidof and killall must find a server by its command, and ps
// must not show a join token, or the password of a proxy or of the gateway.
import { readFileSync, writeFileSync } from "node:fs";
import { withoutLogin } from "../net/proxyRules.ts";
import { programName } from "./clientLine.ts";

let hasTitle = false;

export function nameProcess(): void {
  const name = programName(process.argv);
  if (name === "etcd" || name === "quorlet") setTitle(name);
}

export function hideSecrets(): void {
  const { argv } = process;
  if (argv.some((arg, i) => redactArgument(arg, i, argv) !== arg)) {
    setTitle(programName(argv) ?? "quorlet");
  }
}

function redactArgument(arg: string, i: number, args: readonly string[]): string {
  if (args.includes("gateway") && args.includes("start")) {
    const flag = /^--?(user|password|auth-jwt-token)(=|$)/.exec(arg)?.[0];
    if (flag?.endsWith("=")) return flag + redactValue(flag, arg.slice(flag.length));
    if (/^--?(user|password|auth-jwt-token)$/.test(args[i - 1] ?? "")) {
      return redactValue(args[i - 1] ?? "", arg);
    }
  }

  if (/^\s*qjt\d+\./.test(arg)) return "*";
  if (!arg.includes("@")) return arg;
  if (/^--?http-proxy$/.test(args[i - 1] ?? "")) return withoutLogin(arg);
  return arg.replace(/(?<=^--?http-proxy=).*/s, withoutLogin);
}

/** The result is never longer, since the title has only the space of the command line. */
function redactValue(flag: string, value: string): string {
  if (flag.includes("user")) return value.replace(/:.+/s, ":*");
  return value.replace(/.+/s, "*");
}

function setTitle(name: string): void {
  if (hasTitle) return;
  hasTitle = true;

  // The title replaces the command line, in which scripts also search for flags, and cannot be
  // longer than it. The absolute path in `process.argv` would therefore cut off the last flags.
  if (process.platform === "darwin") {
    process.title = [name, ...process.argv.slice(2).map(redactArgument)].join(" ");
  }

  if (process.platform !== "linux") return;
  try {
    const typed = readFileSync("/proc/self/cmdline", "utf8").split("\0");
    process.title = typed.slice(-process.argv.length, -1).map(redactArgument).join(" ");
    writeFileSync("/proc/self/comm", name);
  } catch {
    // /proc is missing or read-only.
  }
}
