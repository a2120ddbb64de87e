// Stands in for a container runtime: runs a container's command as user 10001 in a network
// namespace. The caller must have its own network, mount and PID namespaces.
import { execFile, execFileSync } from "node:child_process";
import { appendFileSync, chmodSync, chownSync, mkdirSync, writeFileSync } from "node:fs";
import { networkInterfaces } from "node:os";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { promisify } from "node:util";
import { Child, type Environment } from "../../../../bench/harness/child.ts";
import { tempDir } from "../../../../bench/harness/tempDir.ts";
import { addressText } from "../../../../src/server/host/listeners/address.ts";
import { serverEntry } from "../../../support/paths.ts";

export const hostCount = 5;
/** The hosts then have no IPv4 address except that of their loopback interface. */
export const isIpv6 = process.argv.includes("--ipv6");
const [subnet, prefixLength] = isIpv6 ? ["fd77::", "/64 nodad"] : ["10.77.0.", "/24"];
export const bridgeAddress = `${subnet}1`;
export const addressOf = (ordinal: number): string => `${subnet}${10 + ordinal}`;
export const withPort = (host: string, port: number): string => addressText({ host, port });
export const root = tempDir();
const user = 10_001;
const waitMsMax = 120_000;

export async function run(line: string, ...more: readonly string[]): Promise<string> {
  const [command = "", ...args] = line.split(" ");
  return (await promisify(execFile)(command, [...args, ...more])).stdout;
}

export function createNetwork(): void {
  // A new network namespace has no addresses.
  if (Object.keys(networkInterfaces()).length > 0) {
    throw new Error("run this check with npm run test:containers");
  }
  chmodSync(root, 0o755);
  writeFileSync(join(root, "hosts"), "127.0.0.1 localhost\n::1 localhost\n");
  const each = Array.from(
    { length: hostCount },
    (_, n) => `ip netns add h${n}
      ip link add v${n} type veth peer name eth0 netns h${n}
      ip link set v${n} master br0 up
      ip -n h${n} address add ${addressOf(n)}${prefixLength} dev eth0
      ip -n h${n} link set eth0 up; ip -n h${n} link set lo up`,
  );
  const script = `mount -t tmpfs tmpfs /run; mount --bind ${root}/hosts /etc/hosts
    ip link set lo up; ip link add br0 up type bridge; ip address add ${bridgeAddress}${prefixLength} dev br0`;
  execFileSync("sh", ["-ec", [script, ...each].join("\n")]);
}

export const addName = (ordinal: number, name: string): void =>
  appendFileSync(join(root, "hosts"), `${addressOf(ordinal)} ${name}\n`);

export function volume(name: string): string {
  const directory = join(root, name);
  mkdirSync(directory, { recursive: true });
  chownSync(directory, user, user);
  return directory;
}

/** @param args the arguments of `quorlet`. */
export function spawnOn(ordinal: number, args: readonly string[], env: Environment): Child {
  const enter = `netns exec h${ordinal} setpriv --reuid ${user} --regid ${user} --clear-groups --no-new-privs`;
  const words = [...enter.split(" "), process.execPath, serverEntry, ...args];
  return new Child({ command: "ip", args: words, env });
}

export async function until(title: string, isDone: () => Promise<boolean>): Promise<void> {
  const startMs = performance.now();
  let failure: unknown;
  const onError = (error: unknown): boolean => {
    failure = error;
    return false;
  };
  while (!(await isDone().catch(onError))) {
    if (performance.now() - startMs > waitMsMax) throw new Error(title, { cause: failure });
    await sleep(500);
  }
  console.log(`ok ${title} (${Math.round((performance.now() - startMs) / 1000)} s)`);
}
