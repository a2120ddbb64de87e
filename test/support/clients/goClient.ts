// Etcd's own Go client, built from test/e2e/wire/goClient where Debian has its packages.

import { execFile, execFileSync } from "node:child_process";
import { existsSync } from "node:fs";
import { join } from "node:path";
import { promisify } from "node:util";
import { projectRoot } from "../paths.ts";
import { withoutHangDetection } from "../runner/hangDetector.ts";

/** Within the time of a file (run.ts); .ci/run builds before. */
const buildMsMax = 270_000;
const built = process.env.QUORLET_GO_TEST_CLIENT;
const goPath = "/usr/share/gocode";

export const mayBuildGo = existsSync(`${goPath}/src/go.etcd.io/etcd/clientv3`) && hasGo();

/** Reason to give when a test is skipped for want of it. */
export const noGo =
  built === undefined &&
  !mayBuildGo &&
  "no go with etcd's client (Debian: golang-go, golang-etcd-server-dev), nor $QUORLET_GO_TEST_CLIENT";

function hasGo(): boolean {
  try {
    execFileSync("go", ["version"], { stdio: "pipe" });
    return true;
  } catch {
    return false;
  }
}

/** The first time takes most of a minute of CPU; Go keeps the parts. @returns the command. */
export async function goClient(folder: string): Promise<string> {
  if (built !== undefined) return built;
  return await buildGo(
    join(projectRoot, "test/e2e/wire/goClient/main.go"),
    join(folder, "goClient"),
  );
}

/** Builds a program against Debian's packages. @returns `out`. */
export async function buildGo(source: string, out: string): Promise<string> {
  const env = { ...process.env, GO111MODULE: "off", GOPATH: goPath };
  const options = { timeout: buildMsMax, env };
  await withoutHangDetection(promisify(execFile)("go", ["build", "-o", out, source], options));
  return out;
}
