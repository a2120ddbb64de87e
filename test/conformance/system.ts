// Runs the programs of this machine, and checks beforehand that it has what the suites need.
import { spawnSync } from "node:child_process";
import { existsSync } from "node:fs";

/** The tests cannot run. The message tells the user why. */
export class SetupError extends Error {}

export const debianKeyring = "/usr/share/keyrings/debian-archive-keyring.gpg";

/** With these flags of `unshare`, a test has its own ports, and its processes end with it. */
export const namespaceFlags = ["--net", "--pid", "--fork", "--kill-child", "--mount-proc"];

const packageByProgram = {
  "apt-get": "apt",
  curl: "curl",
  "dpkg-source": "dpkg-dev",
  ip: "iproute2",
  setpriv: "util-linux",
  unshare: "util-linux",
};

/** Runs a program to its end, and returns its standard output. */
export function execute(
  program: string,
  args: readonly string[],
  options: { readonly cwd?: string; readonly env?: NodeJS.ProcessEnv } = {},
): string {
  const result = spawnSync(program, args, { ...options, encoding: "utf8" });
  if (result.status !== 0) {
    throw new SetupError(`${program} failed:\n${result.error?.message ?? result.stderr.trim()}`);
  }
  return result.stdout;
}

export function checkRequirements(): void {
  if (process.platform !== "linux" || process.getuid?.() !== 0) {
    throw new SetupError("The conformance tests must run as root on Debian.");
  }

  const missing = new Set<string>();
  for (const [program, name] of Object.entries(packageByProgram)) {
    if (spawnSync(program, ["--version"]).error) missing.add(name);
  }
  if (!existsSync(debianKeyring)) missing.add("debian-archive-keyring");
  if (missing.size > 0) {
    throw new SetupError(`Packages are missing. Run: apt-get install ${[...missing].join(" ")}`);
  }

  const probe = spawnSync("unshare", [...namespaceFlags, "ip", "link", "set", "lo", "up"]);
  if (probe.status !== 0) {
    throw new SetupError(
      `Cannot create namespaces; a container needs --privileged.\n${probe.stderr}`,
    );
  }
}
