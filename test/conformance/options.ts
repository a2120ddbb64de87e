// The command line of `npm run test:conformance`.
import { realpathSync } from "node:fs";
import { availableParallelism, homedir } from "node:os";
import { join, resolve } from "node:path";
import { parseArgs } from "node:util";
import { SetupError } from "./system.ts";

const usage = `Usage: npm run test:conformance -- [TEST...] [OPTION...]

Runs etcd's and Kubernetes' tests against this checkout, as root on Linux.
In the name of a test or suite, * is a wildcard.

  --suite NAME       etcd-common, etcd-e2e, kubernetes-store or
                     kubernetes-cache (all)
  --jobs N           the number of tests that run at once (one per core)
  --timeout SECONDS  the limit for one test (600)
  --work-dir DIR     keeps downloads, compiled tests and logs
                     (~/.cache/quorlet-conformance)
  --server NAME      quorlet, or etcd to compare (quorlet)
  --executable FILE  test this single executable instead of the bundle
  --run-omitted      also run the omitted tests, to check their reasons`;

export interface Options {
  readonly tests: readonly string[];
  readonly suite: string;
  readonly jobs: number;
  readonly timeoutSeconds: number;
  readonly workDir: string;
  readonly server: "quorlet" | "etcd";
  readonly executable: string | undefined;
  readonly runOmitted: boolean;
}

const flags = {
  suite: { type: "string", default: "*" },
  jobs: { type: "string", default: String(availableParallelism()) },
  timeout: { type: "string", default: "600" },
  "work-dir": { type: "string", default: join(homedir(), ".cache/quorlet-conformance") },
  server: { type: "string", default: "quorlet" },
  executable: { type: "string" },
  "run-omitted": { type: "boolean", default: false },
  help: { type: "boolean", default: false },
} as const;

export function readOptions(args: string[]): Options {
  try {
    return parseOptions(args);
  } catch (error) {
    throw new SetupError(`${(error as Error).message}\n\n${usage}`);
  }
}

function parseOptions(args: string[]): Options {
  const { values, positionals } = parseArgs({ args, options: flags, allowPositionals: true });
  if (values.help) {
    console.log(usage);
    process.exit(0);
  }
  if (values.server !== "quorlet" && values.server !== "etcd") {
    throw new Error(`--server must be quorlet or etcd, got "${values.server}"`);
  }
  if (values.server === "etcd" && values.executable !== undefined) {
    throw new Error("--executable cannot be used with --server etcd");
  }

  return {
    tests: positionals.length > 0 ? positionals : ["*"],
    suite: values.suite,
    jobs: parseCount("--jobs", values.jobs),
    timeoutSeconds: parseCount("--timeout", values.timeout),
    workDir: resolve(values["work-dir"]),
    server: values.server,
    executable: values.executable === undefined ? undefined : realpathSync(values.executable),
    runOmitted: values["run-omitted"],
  };
}

function parseCount(flag: string, text: string): number {
  if (!/^[1-9]\d{0,5}$/.test(text)) {
    throw new Error(`${flag} must be an integer from 1 to 999999, got "${text}"`);
  }
  return Number(text);
}
