// A restored store matches its snapshot file, and a rejected file leaves nothing behind.

import assert from "node:assert/strict";
import {
  cpSync,
  existsSync,
  mkdirSync,
  promises,
  readdirSync,
  readFileSync,
  writeFileSync,
} from "node:fs";
import { syncBuiltinESMExports } from "node:module";
import { join } from "node:path";
import { test } from "node:test";
import { tempDir } from "../../bench/harness/tempDir.ts";
import { toLatin1 } from "../../src/base/bytes.ts";
import { features } from "../../src/base/features.ts";
import { Prng } from "../../src/base/prng.ts";
import { encodeUser } from "../../src/protocol/proto/authCodec.ts";
import { Writer } from "../../src/protocol/proto/writer.ts";
import { Applier } from "../../src/state/apply/applier.ts";
import { configBucket, encodeNumbers, quotaKey } from "../../src/state/config/configRows.ts";
import { inspectDataDir, stateDirectory } from "../../src/storage/directory/dataDir.ts";
import { defaultMapBytes, LmdbEngine } from "../../src/storage/lmdb/lmdbEngine.ts";
import { ownCtl } from "../cli/testEnvironment.ts";
import { rangeOf } from "../state/apply/support.ts";
import { encodeMessage } from "../support/messages.ts";
import { etcdFileOf, type Row, revisionOf, writeWithSum } from "./etcdFileOf.ts";

const seed = Number(process.env.QUORLET_SEED ?? 7);
const folder = tempDir();

let count = 0;
const place = (): string => join(folder, `${++count}`);

const kv = (fields: object): Uint8Array => encodeMessage("mvccpb.KeyValue", fields);

interface Revisions {
  readonly created: number;
  readonly modified: number;
  readonly version: number;
}

const put = (key: string, { created, modified, version }: Revisions, lease = 0): Uint8Array =>
  kv({
    key: Buffer.from(key),
    create_revision: created,
    mod_revision: modified,
    version,
    value: Buffer.from(`${key}@${modified}`),
    lease,
  });

const tombstone = (key: string): Uint8Array => kv({ key: Buffer.from(key) });

const keys: readonly Row[] = [
  [revisionOf(2), put("a", { created: 2, modified: 2, version: 1 })],
  [revisionOf(3), put("b", { created: 3, modified: 3, version: 1 }, 77)],
  [revisionOf(4), put("a", { created: 2, modified: 4, version: 2 })],
  [revisionOf(4, 1), put("c", { created: 4, modified: 4, version: 1 }, 78)],
  [revisionOf(5, 0, "t"), tombstone("a")],
  [revisionOf(6), put("a", { created: 6, modified: 6, version: 1 })],
];

interface LeaseFields {
  readonly ID: number;
  readonly TTL: number;
  readonly RemainingTTL?: number;
}

const lease = ({ ID, TTL, RemainingTTL = 0 }: LeaseFields): Row => {
  const key = Buffer.alloc(8);
  key.writeBigInt64BE(BigInt(ID));
  const writer = new Writer();
  writer.integer(0x18, RemainingTTL);
  writer.integer(0x10, TTL);
  writer.integer(0x08, ID);
  return [key, Buffer.from(writer.finish())];
};

const state = {
  key: keys,
  lease: [lease({ ID: 77, TTL: 100, RemainingTTL: 40 }), lease({ ID: 79, TTL: 5 })],
  alarm: [[Buffer.of(0x08, 9, 0x10, 1), ""]],
  members: [["9", "{}"]],
} satisfies Record<string, readonly Row[]>;

interface RestoreOptions {
  readonly file?: Uint8Array;
  readonly tool?: "etcdctl" | "quorlet";
  readonly flags?: readonly string[];
  readonly dataDir?: string;
}

async function restore({
  file = etcdFileOf(state),
  tool = "etcdctl",
  flags = [],
  dataDir = place(),
}: RestoreOptions) {
  const path = place();
  writeWithSum(path, file);
  const args = ["snapshot", "restore", path, "--data-dir", dataDir, ...flags];
  return { ...(await ownCtl({ tool, args })), dataDir, path };
}

/** The state with which the member of a directory will start. */
async function opened(dataDir: string, inspect: (applier: Applier) => void): Promise<void> {
  const root = stateDirectory(dataDir);
  const member = readdirSync(root).find((name) => name.startsWith("member-")) ?? "";
  const directory = join(root, member, "store");
  const engine = new LmdbEngine({ directory, mapBytes: defaultMapBytes });
  try {
    inspect(Applier.open(engine));
  } finally {
    await engine.close();
  }
}

function keysAt(applier: Applier, revision = 0): readonly string[] {
  const { rows } = applier.range(rangeOf("\0", "\0", { revision }));
  return rows.map((row) => /[abc]@\d/.exec(toLatin1(row))?.[0] ?? "?");
}

test("a restore keeps keys with their history, leases, alarms and members", async () => {
  const { code, stdout, stderr, dataDir } = await restore({});

  assert.deepEqual({ code, stdout }, { code: 0, stdout: "" }, stderr);
  await opened(dataDir, (applier) => {
    assert.equal(applier.revision, 6);
    assert.deepEqual(
      [2, 3, 4, 5, 0].map((revision) => keysAt(applier, revision).join()),
      ["a@2", "a@2,b@3", "a@4,b@3,c@4", "b@3,c@4", "a@6,b@3,c@4"],
    );

    const leases = [...applier.lessor.all()].map(({ id, ttlSec, remainingSec }) => {
      return { id, ttlSec, remainingSec, keys: applier.lessor.listKeys(id).join() };
    });
    assert.deepEqual(leases, [
      { id: 77n, ttlSec: 100, remainingSec: 40, keys: "b" },
      { id: 79n, ttlSec: 5, remainingSec: 0, keys: "" },
    ]);

    const [owner] = applier.members.all();
    assert.deepEqual(applier.alarms.list(), [{ memberId: owner?.id, kind: 1 }]);
    assert.deepEqual(
      applier.members.all().map(({ name, peerUrls }) => `${name} ${peerUrls}`),
      ["default http://localhost:2380"],
    );
    assert.equal(applier.applied, 1);
  });
});

test("a restore keeps a CORRUPT alarm, and warns about it", async () => {
  const file = etcdFileOf({ ...state, alarm: [[Buffer.of(0x08, 9, 0x10, 2), ""]] });

  const { stderr, dataDir } = await restore({ file });

  assert.match(stderr, /has a CORRUPT alarm.* quorlet alarm disarm/);
  await opened(dataDir, ({ alarms }) =>
    assert.deepEqual(alarms.list(), [{ memberId: 9n, kind: 2 }]),
  );
});

test("a restore keeps users and whether authentication is enabled", async () => {
  const user = { name: "ann", passwordHash: "$2a$04$x", roles: ["r"], hasNoPassword: false };
  const revision = Buffer.alloc(8, 0);
  revision[7] = 5;

  const { dataDir } = await restore({
    file: etcdFileOf({
      key: [],
      auth: [
        ["authEnabled", Buffer.of(1)],
        ["authRevision", revision],
      ],
      authUsers: [["ann", Buffer.from(encodeUser(new Writer(), user))]],
    }),
  });

  await opened(dataDir, ({ auth, revision: now }) => {
    assert.deepEqual(
      { isEnabled: auth.isEnabled, authRevision: auth.revision, storeRevision: now },
      { isEnabled: true, authRevision: 5, storeRevision: 1 },
    );
    assert.deepEqual([...auth.users.values()], [user]);
  });
});

test("an unfinished compaction resumes after a restore", async () => {
  const meta: readonly Row[] = [
    ["finishedCompactRev", revisionOf(2)],
    ["scheduledCompactRev", revisionOf(5)],
  ];

  const { dataDir } = await restore({ file: etcdFileOf({ ...state, meta }) });

  await opened(dataDir, (applier) => {
    assert.equal(applier.store.compactedRevision, 5);
    assert.equal(applier.store.compactionSettled, false);
    assert.throws(() => keysAt(applier, 4), /compacted/);
    assert.deepEqual(keysAt(applier, 5), ["b@3", "c@4"]);
  });
});

test("an empty snapshot row only raises the revision", async () => {
  const file = etcdFileOf({ key: [...keys, [revisionOf(1_006), ""]] });
  const { dataDir } = await restore({ file });
  await opened(dataDir, (applier) => {
    assert.equal(applier.revision, 1_006);
    assert.deepEqual(keysAt(applier, 1_005), ["a@6", "b@3", "c@4"]);
  });
});

test("a restore bumps the revision as etcd's tools do", async () => {
  const cases = [
    { tool: "etcdctl", flags: [], revision: 6, compacted: -1 },
    { tool: "etcdctl", flags: ["--bump-revision=10", "--mark-compacted"], revision: 16 },
    { tool: "quorlet", flags: [], revision: 1_000_000_006 },
    { tool: "quorlet", flags: ["--bump-revision=10"], revision: 16 },
    { tool: "quorlet", flags: ["--bump-revision=0"], revision: 6, compacted: -1 },
  ] as const;
  for (const { tool, flags, revision, ...more } of cases) {
    const { dataDir, stderr } = await restore({ tool, flags });

    const compacted = "compacted" in more ? more.compacted : revision;
    await opened(dataDir, ({ store }) => {
      const found = { revision: store.revision, compacted: store.compactedRevision };
      assert.deepEqual(found, { revision, compacted }, `${tool} ${flags}: ${stderr}`);
    });
  }
});

test("a failed restore reports etcd's error message and leaves no files", async () => {
  const full = place();
  mkdirSync(full);
  writeFileSync(join(full, "a"), "");
  const good = place();
  const bytes = etcdFileOf(state);
  writeWithSum(good, bytes);
  const wrong = place();
  writeFileSync(wrong, Buffer.concat([bytes, Buffer.alloc(32, 1)]));
  const foreign = place();
  writeWithSum(foreign, etcdFileOf({ other: [["a", "b"]] }));
  const bare = place();
  writeFileSync(bare, bytes);
  const dataDir = place();

  const cases: readonly (readonly [line: string, code: number, message: string | RegExp])[] = [
    [`${good}`, 128, "--mark-compacted required if --revision-bump > 0"],
    ["", 128, "snapshot restore requires exactly one argument"],
    [`${good} more`, 128, "snapshot restore requires exactly one argument"],
    [`${good} --data-dir ${full}`, 1, `data-dir "${full}" not empty or could not be read`],
    [`${good} --wal-dir ${full}`, 1, `wal-dir "${full}" exists`],
    [`${good} --name x`, 1, `couldn't find local name "x" in the initial cluster configuration`],
    [`${good} --initial-cluster default=http://127.0.0.1:1`, 1, /^--initial-cluster has default=/],
    ["/no/such", 1, "open /no/such: no such file or directory"],
    [foreign, 1, /not one of etcd: it has no key bucket/],
    [bare, 1, "snapshot missing hash but --skip-hash-check=false"],
    [wrong, 1, /^expected sha256 \[1 1 1 .*\], got \[\d+ \d+ /],
  ];

  for (const [line, code, message] of cases) {
    const more = code === 128 && line === good ? ["--bump-revision=3"] : [];
    const words = line.split(" ").filter((word) => word !== "");
    const target = words.includes("--data-dir") ? [] : ["--data-dir", dataDir];
    const args = ["snapshot", "restore", ...target, ...words, ...more];

    const got = await ownCtl({ args });
    const output = got.stderr.replace(/^Deprecated.*\n\n/, "").trimEnd();

    assert.equal(got.code, code, `${line}: ${output}`);
    if (typeof message === "string") assert.equal(output, `Error: ${message}`);
    else assert.match(output.replace("Error: ", ""), message);
    assert.equal(existsSync(dataDir), false, line);
  }

  const without = await ownCtl({
    args: ["snapshot", "restore", bare, "--data-dir", dataDir, "--skip-hash-check"],
  });
  assert.equal(without.code, 0, without.stderr);
});

test("a damaged snapshot is rejected or restored completely, never partially", async () => {
  const random = new Prng(seed);
  const many: Row[] = [];
  for (let i = 2; i < 400; i++) {
    many.push([revisionOf(i), put(`k${i}`, { created: i, modified: i, version: 1 })]);
  }
  const whole = etcdFileOf({ ...state, key: many });

  let rejected = 0;
  for (let round = 0; round < 40; round++) {
    const file = Buffer.from(whole);
    const cut = round % 10 === 0 ? random.integer(file.length) : file.length;
    for (let i = 0; i < 3; i++) {
      // Heads of pages and entries are where damage does most.
      const page = 4_096 * random.integer(file.length / 4_096);
      file[page + random.integer(round % 2 === 0 ? 48 : 4_096)] = random.integer(256);
    }

    const { code, stderr, dataDir } = await restore({ file: file.subarray(0, cut) });
    assert.ok(code === 0 || code === 1, `seed ${seed}, round ${round}: ${stderr}`);
    assert.equal(existsSync(dataDir), code === 0);
    if (code === 0) await opened(dataDir, (applier) => assert.ok(applier.revision >= 1));
    else rejected++;
  }

  assert.ok(rejected > 10, `seed ${seed}: ${rejected} refused`);
});

test("a restore accepts an empty directory and replaces files left by a crash", async () => {
  const dataDir = place();
  mkdirSync(join(dataDir, ".restoring", "member-1"), { recursive: true });
  await assert.rejects(
    inspectDataDir(dataDir),
    /contains an unfinished restore; run the restore again/,
  );

  const { code, stderr } = await restore({ dataDir });
  assert.equal(code, 0, stderr);
  assert.equal(existsSync(join(dataDir, ".restoring")), false);
  assert.equal(
    JSON.parse(readFileSync(join(dataDir, "member/quorlet.json"), "utf8")).complete,
    true,
  );
});

test("a failed restore keeps a directory that it did not create", async () => {
  const dataDir = place();
  mkdirSync(join(dataDir, "lost+found"), { recursive: true });
  const file = etcdFileOf({ key: keys, [configBucket]: [["config/unknown", ""]] });

  const { stderr } = await restore({ file, dataDir });

  assert.match(stderr, /needs a later release/);
  assert.ok(existsSync(join(dataDir, "lost+found")));
});

test("a restore keeps a member that another process has created meanwhile", async (t) => {
  const other = await restore({});
  const dataDir = place();
  const { mock } = t.mock.method(promises, "mkdir");
  mock.mockImplementationOnce(async () => void cpSync(other.dataDir, dataDir, { recursive: true }));
  syncBuiltinESMExports();
  t.after(() => {
    t.mock.reset();
    syncBuiltinESMExports();
  });

  assert.equal((await restore({ dataDir })).code, 1);
  assert.equal((await inspectDataDir(dataDir)).kind, "ours");
});

test("a directory with a restored quota is marked, so that earlier releases refuse it", async () => {
  const quota: Row = [quotaKey("a"), encodeNumbers([100, 10])];

  const { dataDir, stderr } = await restore({
    file: etcdFileOf({ key: keys, [configBucket]: [quota] }),
  });

  const found = await inspectDataDir(dataDir);
  assert.ok(found.kind === "ours", stderr);
  assert.equal(found.marker.featureLevel, features.settings.level);
});
