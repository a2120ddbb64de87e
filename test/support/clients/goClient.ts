// Builds programs with etcd's own Go client, in the version that test/e2e/wire/goClient/go.mod names.

import { execFile, spawnSync } from "node:child_process";
import { join } from "node:path";
import { promisify } from "node:util";
import { projectRoot } from "../paths.ts";
import { withoutHangDetection } from "../runner/hangDetector.ts";

/** Within the time of a file (run.ts); .ci/run builds before. */
const buildMsMax = 270_000;
const built = process.env.QUORLET_GO_TEST_CLIENT;
const modulePath = "test/e2e/wire/goClient";
const moduleDir = join(projectRoot, modulePath);

/** The reason for skipping a test of `goClient`, or false. */
export const noGo = built === undefined && noGoCompilerReason();

/** The reason for skipping a test of `buildGo`, or false. `npm test` downloads no Go modules. */
export function noGoCompilerReason(): string | false {
  const env = { ...process.env, GOPROXY: "off" };
  const { status } = spawnSync("go", ["list", "-deps"], { cwd: moduleDir, env, stdio: "ignore" });
  return status !== 0 && `no Go 1.27 with etcd's client (go mod download -C ${modulePath})`;
}

/** The first time takes most of a minute of CPU; Go keeps the parts. @returns the command. */
export async function goClient(folder: string): Promise<string> {
  if (built !== undefined) return built;
  return await buildGo(join(moduleDir, "main.go"), join(folder, "goClient"));
}

/** Builds a program of one file, which may be outside the module. @returns `out`. */
export async function buildGo(source: string, out: string): Promise<string> {
  const options = { cwd: moduleDir, timeout: buildMsMax };
  await withoutHangDetection(promisify(execFile)("go", ["build", "-o", out, source], options));
  return out;
}
