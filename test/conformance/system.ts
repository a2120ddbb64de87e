// Runs the programs of this machine, and checks beforehand that it has what the suites need.
import { spawnSync } from "node:child_process";

/** The tests cannot run. The message tells the user why. */
export class SetupError extends Error {}

/** With these flags of `unshare`, a test has its own ports, and its processes end with it. */
export const namespaceFlags = ["--net", "--pid", "--fork", "--kill-child", "--mount-proc"];

const goMinorVersionMin = 27;

const packageByProgram = {
  curl: "curl",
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
    // `go mod download -json` reports its errors on standard output.
    const reason = result.error?.message ?? (result.stderr.trim() || result.stdout.trim());
    throw new SetupError(`${program} failed:\n${reason}`);
  }
  return result.stdout;
}

export function runGo(args: readonly string[], directory: string): string {
  // The compiler is faster if it collects garbage less often.
  const env = { ...process.env, GOWORK: "off", GOGC: "400" };
  return execute("go", args, { cwd: directory, env });
}

export function checkRequirements(): void {
  if (process.platform !== "linux" || process.getuid?.() !== 0) {
    throw new SetupError("The conformance tests must run as root on Linux.");
  }

  const missing = new Set<string>();
  for (const [program, name] of Object.entries(packageByProgram)) {
    if (spawnSync(program, ["--version"]).error) missing.add(name);
  }
  if (missing.size > 0) {
    throw new SetupError(`Install these packages: ${[...missing].join(" ")}`);
  }

  const go = spawnSync("go", ["env", "GOVERSION"], { encoding: "utf8" });
  const goVersion = go.status === 0 ? go.stdout.trim() : "none";
  if (Number(/^go1\.(\d+)/.exec(goVersion)?.[1] ?? 0) < goMinorVersionMin) {
    throw new SetupError(
      `The tests require Go 1.${goMinorVersionMin} or later; found ${goVersion}.`,
    );
  }

  const probe = spawnSync("unshare", [...namespaceFlags, "ip", "link", "set", "lo", "up"]);
  if (probe.status !== 0) {
    throw new SetupError(
      `Cannot create namespaces; a container needs --privileged.\n${probe.stderr}`,
    );
  }
}
