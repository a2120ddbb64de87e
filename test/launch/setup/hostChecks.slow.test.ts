// `init` and `join` find the faults of their host before they change anything.
import assert from "node:assert/strict";
import { once } from "node:events";
import { writeFileSync } from "node:fs";
import { createServer } from "node:net";
import { join } from "node:path";
import { after, test } from "node:test";
import { freePorts } from "../../../bench/harness/ports.ts";
import { tempDir } from "../../../bench/harness/tempDir.ts";
import { LocalMember } from "../../../src/setup/localMember.ts";
import { fails, printedToken, ready, SetupHost } from "../../support/servers/setupHost.ts";

const [client1, peer1, client2, peer2, taken] = await freePorts(5);
const other = createServer().listen(taken, "127.0.0.1");
await once(other, "listening");

const first = new SetupHost();
const second = new SetupHost();
after(() => Promise.all([first.kill(), second.kill(), once(other.close(), "close")]));

const at = (client: unknown, peer: unknown): string[] =>
  `--advertise 127.0.0.1 --client-port ${client} --peer-port ${peer}`.split(" ");
const init = await ready(first.quorlet(["init", ...at(client1, peer1)]));
const token = printedToken(init);

const missing = join(tempDir(), "missing", "file");
const usedWalDir = tempDir();
writeFileSync(join(usedWalDir, "0000000001.wal"), "");

const free = at(client2, peer2);
const faults: readonly (readonly [readonly string[], RegExp])[] = [
  [at(taken, peer2), /--client-port: 127.0.0.1:\d+ is in use/],
  [at(client2, taken), /--peer-port: 127.0.0.1:\d+ is in use/],
  [[...free, `--listen-metrics-urls=http://127.0.0.1:${taken}`], /--listen-metrics-urls: /],
  [[...free, `--listen-metrics-urls=http://127.0.0.1:${peer2}`], /and --peer-port must differ/],
  [[...free, `--log-outputs=${missing}`], /--log-outputs: cannot write/],
  [[...free, `--access-log=${missing}`], /--access-log: cannot write/],
  [[...free, `--user-limits-file=${missing}`], /--user-limits-file /],
  [[...free, `--auth-token=jwt,sign-method=HS256,priv-key=${missing}`], /--auth-token: /],
  [[...free, `--wal-dir=${usedWalDir}`], /--wal-dir must be empty/],
];

test("a fault of the host adds no member, and leaves no CA keys", async () => {
  for (const [flags, message] of faults) {
    await fails(second.quorlet(["join", token, ...flags]), message);
  }
  await fails(second.quorlet(["init", ...at(taken, peer2)]), /--client-port: /);

  const { members } = await new LocalMember(first.dataDir).currentMembers();
  assert.equal((members as unknown[]).length, 1);
  assert.equal(new LocalMember(second.dataDir).pki.hasAuthorities, false);
});

test("--replace of an unknown member says what to do after a removal", async () => {
  const args = ["join", token, ...free, "--replace", "host9"];
  await fails(second.quorlet(args), /if it was removed, omit --replace/);
});

test("the corrected join succeeds, without a warning about the new member", async () => {
  await ready(second.quorlet(["join", token, ...free]));
  assert.doesNotMatch(init.output, /the peer is not running/);
});
