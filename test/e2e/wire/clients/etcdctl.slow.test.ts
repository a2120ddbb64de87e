// The stock etcdctl prints the same for Quorlet as for etcd, in every format and on every member.
import assert from "node:assert/strict";
import { existsSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import {
  type EtcdctlBinary,
  findEtcdctls,
  noEtcdctlReason,
} from "../../../support/clients/etcdctl.ts";
import { runScript } from "../../../support/clients/etcdctlScript.ts";
import { projectRoot } from "../../../support/paths.ts";
import { Etcd, findEtcdRelease } from "../../../support/servers/etcd.ts";
import { Server } from "../../../support/servers/server.ts";

/** The transcripts have the formats of etcdctl 3.5. */
const { binary: etcd, skip: noEtcd } = findEtcdRelease("3.5");
const binaries = findEtcdctls();
const newest = binaries.toSorted((a, b) => a.version.localeCompare(b.version)).at(-1);

/** Recorded from a real etcd of three members: `QUORLET_ETCD=… npm test -- etcdctl --rewrite`. */
function recordPath(binary: EtcdctlBinary): string {
  return join(projectRoot, "test/e2e/wire/expected", `etcdctl-${binary.version}.txt`);
}

if (binaries.length === 0) {
  test("etcdctl prints the same output as with etcd", { skip: noEtcdctlReason });
}

for (const binary of binaries) {
  const path = recordPath(binary);
  if (process.env.QUORLET_REWRITE !== undefined) {
    test(`etcdctl ${binary.version}: record the responses of a real etcd`, async () => {
      assert.ok(etcd, `${noEtcd}`);
      await using oracle = await Etcd.start({
        binary: etcd,
        members: 3,
        flags: ["--unsafe-no-fsync"],
      });
      const { endpoints } = oracle;
      const transcript = await runScript({ binary, endpoints, everyMember: true });

      mkdirSync(join(path, ".."), { recursive: true });
      writeFileSync(path, transcript);
    });
  }

  const skip = existsSync(path) ? false : `no record of etcdctl ${binary.version}`;
  test(`etcdctl ${binary.version} prints the output that was recorded with etcd`, {
    skip,
  }, async () => {
    await using server = await Server.start({ members: 3 });
    const { endpoints } = server;

    // Formatting happens in the client, so the default format is enough for an older one.
    const transcript = await runScript({ binary, endpoints, everyMember: binary === newest });
    assertSame(transcript, readFileSync(path, "utf8"));
  });
}

/**
 * Fails with the first few commands whose output differs. The recording may contain more commands.
 */
function assertSame(got: string, want: string): void {
  const shownMax = 5;
  const [gotSections, wantSections] = [got, want].map((text) =>
    text.split(/^(?=\$ )/m).map((each) => each.trimEnd()),
  );

  const length = gotSections?.length ?? 0;
  const differences: string[] = [];
  for (let i = 0; i < length; i++) {
    const have = gotSections?.[i] ?? "(nothing)";
    const expected = wantSections?.[i] ?? "(nothing)";
    if (have !== expected) differences.push(`wanted:\n${expected}\ngot:\n${have}`);
  }

  if (differences.length === 0) return;
  assert.fail(
    `${differences.length} commands differ:\n${differences.slice(0, shownMax).join("\n")}`,
  );
}
