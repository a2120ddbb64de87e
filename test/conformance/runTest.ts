// Runs one Go test in its own directory and namespaces, where only loopback exists.
import { spawn } from "node:child_process";
import { once } from "node:events";
import {
  closeSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  openSync,
  readFileSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { serverEntry } from "../support/paths.ts";
import type { Downloads } from "./download.ts";
import type { Options } from "./options.ts";
import { namespaceFlags } from "./system.ts";
import type { TestRun } from "./verdict.ts";

export interface Invocation {
  readonly program: string;
  readonly name: string;
  readonly skipFlag: string;
  readonly logFile: string;
}

/** Go has this long after its timeout to print its stacks, before it is killed. */
const graceSeconds = 20;

/** The server's launcher creates this file in the test's directory. */
const startMarker = "server-started";

export async function runTest(
  invocation: Invocation,
  downloads: Downloads,
  options: Options,
): Promise<TestRun & { readonly startedServer: boolean }> {
  // The work directory's path could be too long for the tests' Unix sockets.
  const directory = mkdtempSync(join(tmpdir(), "conformance-"));
  const remove = (): void => rmSync(directory, { recursive: true, force: true, maxRetries: 3 });
  process.once("exit", remove);

  createLayout(directory, downloads);
  writeLauncher(directory, downloads, options);
  const exitCode = await runIsolated(invocation, directory, options.timeoutSeconds);
  const startedServer = existsSync(join(directory, startMarker));

  process.off("exit", remove);
  remove();
  return { exitCode, startedServer, output: readFileSync(invocation.logFile, "utf8") };
}

/** etcd's tests expect programs and certificates at their places in etcd's repository. */
function createLayout(directory: string, { etcdPrograms, etcdFixtures }: Downloads): void {
  for (const path of ["bin", "tests/e2e", "tmp"]) {
    mkdirSync(join(directory, path), { recursive: true });
  }
  symlinkSync(etcdFixtures, join(directory, "tests/fixtures"));
  for (const name of ["etcdctl", "etcdutl"]) {
    symlinkSync(join(etcdPrograms, name), join(directory, "bin", name));
  }
}

function writeLauncher(directory: string, { etcdPrograms }: Downloads, options: Options): void {
  const { server, executable } = options;
  const quote = (word: string): string => `'${word.replaceAll("'", "'\\''")}'`;
  const program = executable === undefined ? [process.execPath, serverEntry] : [executable];
  // The servers live for seconds, so warming them up would only cost time.
  const quorlet = ["env", "ETCD_WARM_UP=false", ...program];
  const command = server === "etcd" ? [join(etcdPrograms, "etcd")] : quorlet;

  const script = `#!/bin/sh
: >${quote(join(directory, startMarker))}
exec ${command.map(quote).join(" ")} "$@"
`;
  writeFileSync(join(directory, "bin/etcd"), script, { mode: 0o755 });
}

async function runIsolated(
  { program, name, skipFlag, logFile }: Invocation,
  directory: string,
  timeoutSeconds: number,
): Promise<number | null> {
  const testFlags = [
    "-test.v",
    `-test.run=^${name}$`,
    `-test.skip=${skipFlag}`,
    `-test.timeout=${timeoutSeconds}s`,
  ];
  // The final `exit` keeps the shell as process 1, where it reaps orphans.
  const shell = ["sh", "-c", 'ip link set lo up && "$@"; exit', "sh", program, ...testFlags];
  // The tests print their environment, so they do not inherit the user's.
  const env = {
    PATH: process.env.PATH,
    HOME: join(directory, "tmp"),
    TMPDIR: join(directory, "tmp"),
    SERVER: join(directory, "bin/etcd"),
    EXPECT_DEBUG: "1",
  };

  mkdirSync(dirname(logFile), { recursive: true });
  const log = openSync(logFile, "w");
  // setpriv ends the test when this process ends, however that happens.
  const child = spawn("setpriv", ["--pdeathsig=KILL", "unshare", ...namespaceFlags, ...shell], {
    cwd: join(directory, "tests/e2e"),
    env,
    stdio: ["ignore", log, log],
    timeout: (timeoutSeconds + graceSeconds) * 1000,
    killSignal: "SIGKILL",
  });
  closeSync(log);

  await once(child, "exit");
  return child.exitCode;
}
