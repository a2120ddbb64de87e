// Runs the setup commands in this process, up to the start of the server, on one data directory.
// They use a running cluster of one member, and its encrypted backup with the CAs.

import assert from "node:assert/strict";
import { readFileSync, rmSync, writeFileSync } from "node:fs";
import { createServer } from "node:net";
import { join } from "node:path";
import { after, mock } from "node:test";
import { generateIdentity } from "age-encryption";
import { freePorts } from "../../bench/harness/ports.ts";
import { tempDir } from "../../bench/harness/tempDir.ts";
import { findArchive } from "../../src/backup/archive.ts";
import { openDestination } from "../../src/backup/destination/open.ts";
import { isSecured } from "../../src/cluster/securedDirectory.ts";
import { reporter } from "../../src/launch/output/reporter.ts";
import { SecuredMember } from "../../src/launch/serve/securedMember.ts";
import { serveConfig } from "../../src/launch/serve/serve.ts";
import { gatherSettings } from "../../src/launch/serve/sources.ts";
import { runSetup } from "../../src/launch/setup/run.ts";
import { LocalMember } from "../../src/setup/localMember.ts";
import { claimDataDir } from "../../src/storage/directory/claim.ts";
import { isInUse } from "../../src/storage/directory/dataDir.ts";
import { ownCtl } from "../cli/testEnvironment.ts";
import { noLoopbackReason, skipFileFor } from "../support/needs.ts";
import { ready, SetupHost, timeoutMs } from "../support/servers/setupHost.ts";
import { retryTransient } from "../support/turns.ts";
import { readTree, type Tree, writeTree } from "./killPoints.ts";

await skipFileFor(await noLoopbackReason());

/** Holds the data directory and any separate log. */
export const root = join(tempDir(), "host");
export const local = new LocalMember(join(root, "data"));
const host = new SetupHost();
export const cluster = new LocalMember(host.dataDir);
after(() => host.kill());
mock.method(reporter, "warn", () => {});

const [client, peer] = await freePorts(2);
const ports = [`--client-port=${client}`, `--peer-port=${peer}`];
const backup = tempDir();
const files = tempDir();
const keyFile = join(files, "key.txt");
export const snapshotFile = join(files, "snapshot.db");
export const source = [`--from-backup=${backup}`, `--key-file=${keyFile}`];
const address = "127.0.0.62";

// While the peer port is taken, a recovery does not wait for the calls of an earlier cluster. The
// checks of the host before and after the restore need it free.
const occupant = createServer().unref();
mock.method(reporter, "info", (text: string) => {
  if (text.startsWith("Restoring from")) occupant.listen(peer, address);
  if (text.startsWith("Restored ")) occupant.close();
});

async function quorlet(...args: readonly string[]): Promise<void> {
  const { code, stderr } = await ownCtl({ tool: "quorlet", args });
  if (code !== 0) throw new Error(stderr);
}

async function backUp(): Promise<void> {
  const interrupt = new AbortController();
  const where = [`--to=${backup}`, `--key-file=${keyFile}`, `--data-dir=${host.dataDir}`];
  const args = ["backup", "run", ...where, "--include-cas", "--flush-interval=100ms"];
  const result = ownCtl({ tool: "quorlet", args, interrupted: interrupt.signal });
  await retryTransient(async () => {
    const archive = await findArchive(await openDestination(backup, { keyFile }));
    const [period] = archive?.manifest.periods ?? [];
    assert.ok(period?.snapshots.length && period.bundles);
  }, "the backup").finally(() => interrupt.abort());
  assert.equal((await result).code, 0);
}

writeFileSync(keyFile, await generateIdentity());
await ready(host.quorlet(["init", "--advertise=127.0.0.61", ...ports]));
const at = [`--data-dir=${host.dataDir}`, "--command-timeout=60s"];
await quorlet("put", "color", "blue", ...at);
await quorlet("snapshot", "save", snapshotFile, ...at);
await backUp();
const token = await cluster.createToken(10 * timeoutMs);

async function setUp(command: string, flags: readonly string[]): Promise<void> {
  const own = [`--data-dir=${local.dataDir}`, `--advertise=${address}`, ...ports];
  await runSetup(command, [...own, ...flags]).finally(() => {
    occupant.close();
    return local.unlock();
  });
}

export const init = (...flags: readonly string[]): Promise<void> => setUp("init", flags);
export const joinCluster = (): Promise<void> => setUp("join", [token]);
export const restoreSnapshot = (): Promise<void> =>
  quorlet("snapshot", "restore", snapshotFile, `--data-dir=${local.dataDir}`);

/**
 * The server's file operations, until it would open the log.
 * @returns undefined for etcd's flags.
 */
export async function serve(): Promise<SecuredMember | undefined> {
  const { dataDir } = local;
  if (!(await isSecured(dataDir))) return undefined;
  const sources = {
    args: [`--data-dir=${dataDir}`],
    environment: {},
    readFile: readFileSync,
    isInUse,
    isEnrolled: true,
  };
  const { secured, settings } = await SecuredMember.open(dataDir, gatherSettings(sources));
  try {
    await secured.prepare(serveConfig(settings, sources), new AbortController().signal);
    const { planned } = secured;
    const found = await local.inspect();
    const marker = planned
      ? { clusterId: planned.seed.clusterId, members: [planned.self], peers: planned.seed.members }
      : found.kind === "ours"
        ? found.marker
        : assert.fail("the server has neither data nor a membership");
    await (await claimDataDir(dataDir, marker, { layout: "nested" })).release();
    await secured.onStarted();
    await local.update({ hasServed: true });
    return secured;
  } finally {
    await local.unlock();
  }
}

export const remove = (name: string): void =>
  rmSync(join(local.dataDir, name), { recursive: true });

/** @returns the state after `change` has run on `start`. */
export async function derive(start: Tree, change: () => unknown): Promise<Tree> {
  writeTree(root, start);
  await change();
  return readTree(root);
}

export const empty: Tree = new Map();
export const restored = await derive(empty, () => init(...source));
export const member = await derive(restored, serve);
export const dataLost = await derive(member, () => remove("member"));
export const unmanaged = await derive(restored, () => remove("quorlet-pki"));
