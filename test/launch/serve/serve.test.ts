// The defaults and effects of the server's settings.
import assert from "node:assert/strict";
import { test } from "node:test";
import { requestBytesCeiling } from "../../../src/base/requestLimits.ts";
import { config, parseConfig, rejection } from "./given.ts";

const texts = (urls: readonly { readonly text: string }[]): readonly string[] =>
  urls.map(({ text }) => text);

test("without flags, the server uses etcd's single-member defaults", () => {
  const found = config({});

  assert.equal(found.name, "default");
  assert.equal(found.dataDir, "default.etcd");
  assert.deepEqual(found.clients, {
    listen: { host: "localhost", port: 2379 },
    urls: ["http://localhost:2379"],
    listeners: { main: { secure: false, serves: "all" }, more: [] },
  });
  assert.deepEqual(found.advertiseClientUrls, ["http://localhost:2379"]);
  assert.deepEqual(
    found.initialCluster.map(({ name, peerUrls }) => [name, texts(peerUrls)]),
    [["default", ["http://localhost:2380"]]],
  );
  assert.deepEqual(found.settings.timing, { tickMs: 100, electionTicks: 10, heartbeatTicks: 1 });
  assert.equal(found.initialState, "new");
  assert.deepEqual(found.warnings, []);
});

test("lease reads are disabled unless requested", () => {
  assert.equal(config({ args: [] }).settings.leaseReads, false);
  assert.equal(config({ args: ["--lease-reads"] }).settings.leaseReads, true);
  assert.equal(
    config({ args: [], environment: { ETCD_LEASE_READS: "true" } }).settings.leaseReads,
    true,
  );
});

test("--wal-dir sets the log directory", () => {
  assert.equal(config({}).walDir, undefined);
  assert.equal(config({ args: ["--wal-dir=/fast/wal"] }).walDir, "/fast/wal");
  assert.equal(config({ environment: { ETCD_WAL_DIR: "/fast/wal" } }).walDir, "/fast/wal");
  assert.equal(
    config({ args: ["--config-file=f"], file: "wal-dir: /fast/wal" }).walDir,
    "/fast/wal",
  );
});

test("the auto-compaction flags set the mode and retention", () => {
  const rule = (...args: string[]) => config({ args }).settings.autoCompaction;
  const retention = "--auto-compaction-retention";
  const minuteMs = 60_000;
  const rows = [
    { args: [], want: undefined },
    { args: [`${retention}=0`], want: undefined },
    { args: [`${retention}=0s`], want: undefined },
    { args: [`${retention}=1`], want: { mode: "periodic", periodMs: 60 * minuteMs } },
    { args: [`${retention}=1h30m`], want: { mode: "periodic", periodMs: 90 * minuteMs } },
    {
      args: ["--auto-compaction-mode=revision", `${retention}=1000`],
      want: { mode: "revision", revisions: 1_000 },
    },
    // As in etcd: its nanoseconds.
    {
      args: ["--auto-compaction-mode=revision", `${retention}=5m`],
      want: { mode: "revision", revisions: 300_000_000_000 },
    },
  ];

  for (const { args, want } of rows) assert.deepEqual(rule(...args), want, args.join(" "));

  const environment = {
    ETCD_AUTO_COMPACTION_MODE: "revision",
    ETCD_AUTO_COMPACTION_RETENTION: "1000",
  };
  assert.deepEqual(config({ environment }).settings.autoCompaction, {
    mode: "revision",
    revisions: 1_000,
  });

  const file = "auto-compaction-mode: periodic\nauto-compaction-retention: 1s";
  const { autoCompaction } = config({ args: ["--config-file=f"], file }).settings;
  assert.deepEqual(autoCompaction, { mode: "periodic", periodMs: 1_000 });

  for (const text of ["abc", "-5", "1.5", "-1h"]) {
    assert.throws(() => rule(`${retention}=${text}`), /invalid value .* a number of hours/, text);
  }
  assert.throws(() => rule("--auto-compaction-mode=foo"), /unknown auto-compaction-mode "foo"/);
});

test("the request size flags set the request limits", () => {
  assert.deepEqual(config({}).settings.requests, { txnOpsMax: 128, requestBytesMax: 1_572_864 });

  const parsed = { txnOpsMax: 1024, requestBytesMax: 10_485_760 };
  const args = ["--max-txn-ops=1024", "--max-request-bytes=10485760"];
  assert.deepEqual(config({ args }).settings.requests, parsed);

  const environment = { ETCD_MAX_TXN_OPS: "1024", ETCD_MAX_REQUEST_BYTES: "10485760" };
  assert.deepEqual(config({ environment }).settings.requests, parsed);

  const file = "max-txn-ops: 1024\nmax-request-bytes: 10485760";
  assert.deepEqual(config({ args: ["--config-file=f"], file }).settings.requests, parsed);

  // Some use a number that means no limit.
  const all = config({ args: ["--max-request-bytes=18446744073709551615"] });
  assert.equal(all.settings.requests.requestBytesMax, requestBytesCeiling);
  assert.match(
    all.warnings.join(),
    /max-request-bytes: requests above 134217728 bytes are rejected/,
  );

  assert.throws(() => config({ args: ["--max-request-bytes=-1"] }), /invalid value "-1"/);
});

test("the store engine is set by flag, variable or file, and an unknown engine is rejected", () => {
  assert.equal(config({ args: [] }).storeEngine, "auto");
  assert.equal(config({ args: ["--store-engine", "lmdb"] }).storeEngine, "lmdb");

  const environment = { ETCD_STORE_ENGINE: "node-lmdb" };
  assert.equal(config({ args: [], environment }).storeEngine, "node-lmdb");

  const file = "store-engine: lmdb\n";
  assert.equal(config({ args: ["--config-file", "f.yaml"], file }).storeEngine, "lmdb");

  assert.throws(() => config({ args: ["--store-engine=bolt"] }), {
    message:
      'invalid value "bolt" for flag --store-engine: it must be one of auto, node-lmdb, lmdb',
    exitCode: 2,
  });
});

test("a name listed with several peer URLs is one member", () => {
  const found = config({
    args: [
      "--name",
      "a",
      "--initial-cluster",
      "a=http://x:1,b=http://y:1,a=http://x:2",
      "--initial-advertise-peer-urls",
      "http://x:2,http://x:1",
    ],
  });

  assert.deepEqual(
    found.initialCluster.map(({ name, peerUrls }) => [name, texts(peerUrls)]),
    [
      ["a", ["http://x:1", "http://x:2"]],
      ["b", ["http://y:1"]],
    ],
  );
});

test("out-of-range values are corrected as etcd corrects them", () => {
  const rows: readonly [args: readonly string[], same: readonly string[]][] = [
    [["--snapshot-count=0", "--snapshot-catchup-entries=0"], []],
    [["--log-level=WARN"], ["--log-level=warn"]],
    [["--log-level=warning"], ["--log-level=warn"]],
    [["--feature-gates= InitialCorruptCheck = true"], ["--initial-corrupt-check"]],
    [["--heartbeat-interval=0144"], ["--heartbeat-interval=100"]],
    [["--name=x", "--initial-cluster=default=http://localhost:2380"], ["--name=x"]],
  ];
  for (const [args, same] of rows) assert.deepEqual(config({ args }), config({ args: same }));

  const quick = config({ args: ["--watch-progress-notify-interval=1ms"] });
  assert.equal(quick.settings.watchProgressMs, 100);
  assert.deepEqual(quick.warnings, [
    "--watch-progress-notify-interval is below 100ms, which is used instead",
  ]);
});

test("a member with existing data needs no bootstrap flags", () => {
  const isInUse = (dataDir: string): boolean => dataDir === "d";
  const two = ["--initial-cluster", "m1=http://a:1,m2=http://b:1"];
  const rows: readonly { flags: readonly string[]; memberCount: number; warning?: RegExp }[] = [
    { flags: [], memberCount: 0 },
    {
      flags: ["--name", "m1", "--initial-advertise-peer-urls", "http://a:1", ...two],
      memberCount: 2,
    },
    {
      flags: ["--name", "x", ...two],
      memberCount: 0,
      warning: /couldn't find local name "x".*: ignored/,
    },
    {
      flags: ["--initial-cluster", "garbage"],
      memberCount: 0,
      warning: /must be name=URL: ignored/,
    },
    { flags: ["--discovery-srv", "gone.example"], memberCount: 0 },
  ];

  for (const { flags, memberCount, warning } of rows) {
    const args = ["--data-dir", "d", ...flags];
    const found = parseConfig({ args, environment: {}, readFile: () => Buffer.of(), isInUse });

    assert.equal(found.initialCluster.length, memberCount, flags.join(" "));
    assert.deepEqual(found.discovery, {});
    assert.equal(found.warnings.length, warning === undefined ? 0 : 1);
    if (warning !== undefined) assert.match(found.warnings.join(), warning);
  }
});

test("corruption checks are enabled by a flag or a feature gate", () => {
  const never = { atStart: false, everyMs: 0, compactedEveryMs: 0 };
  const rows: readonly (readonly [args: readonly string[], want: object])[] = [
    [[], never],
    [["--experimental-initial-corrupt-check=true"], { ...never, atStart: true }],
    [["--corrupt-check-time=4h"], { ...never, everyMs: 14_400_000 }],
    [["--compact-hash-check-time=5m"], never],
    [["--compact-hash-check-enabled"], { ...never, compactedEveryMs: 60_000 }],
    [["--feature-gates=CompactHashCheck=true"], { ...never, compactedEveryMs: 60_000 }],
    [["--feature-gates=AllAlpha=true,CompactHashCheck=false"], { ...never, atStart: true }],
  ];

  for (const [args, want] of rows) {
    assert.deepEqual(config({ args }).settings.dataChecks, want, `${args}`);
  }

  const { warnings } = config({ args: ["--feature-gates=LeaseCheckpoint=true"] });
  assert.deepEqual(warnings, ["--feature-gates: LeaseCheckpoint is ignored: it is always on"]);

  const rejected = (gates: string): string =>
    rejection({ args: [`--feature-gates=${gates}`] }).message;
  assert.equal(rejected("Nothing=true"), "unrecognized feature gate: Nothing");
  assert.equal(rejected("AllAlpha"), "missing bool value for AllAlpha");
});

test("a quota applies only if it is set and positive", () => {
  const rows = [
    { args: [], want: { bytes: Number.POSITIVE_INFINITY, isManual: false } },
    {
      args: ["--quota-backend-bytes=-1"],
      want: { bytes: Number.POSITIVE_INFINITY, isManual: false },
    },
    {
      args: ["--quota-backend-bytes=8589934592", "--quota-alarm=manual"],
      want: { bytes: 8_589_934_592, isManual: true },
    },
  ];

  for (const { args, want } of rows) assert.deepEqual(config({ args }).settings.quota, want);
  assert.match(rejection({ args: ["--quota-alarm=off"] }).message, /must be auto or manual$/);
});

test("--cold-store selects one of three modes", () => {
  assert.equal(config({ args: [] }).settings.coldStore, "auto");
  assert.equal(config({ args: ["--cold-store=always"] }).settings.coldStore, "always");
  assert.match(
    rejection({ args: ["--cold-store=on"] }).message,
    /must be one of auto, always, never$/,
  );
});

test("the logging flags set the log outputs and rotation", () => {
  const log = (...args: readonly string[]): unknown => config({ args }).log;
  const rotated = ["--log-outputs=stdout,/var/log/etcd.log", "--enable-log-rotation"];
  assert.deepEqual(log(), { targets: [{ stream: "stderr" }], format: "json" });
  assert.deepEqual(log("--log-outputs=stdout,stderr", "--log-format=console"), {
    targets: [{ stream: "stdout" }, { stream: "stderr" }],
    format: "text",
  });

  const usual = { maxsize: 100, maxage: 0, maxbackups: 0, localtime: false, compress: false };
  const targets = (rotation: object): unknown => ({
    targets: [{ stream: "stdout" }, { path: "/var/log/etcd.log", rotation }],
    format: "json",
  });
  assert.deepEqual(log(...rotated), targets(usual));
  const settings = '--log-rotation-config-json={"maxbackups":3,"compress":true}';
  assert.deepEqual(log(...rotated, settings), targets({ ...usual, maxbackups: 3, compress: true }));

  const rows: readonly (readonly [args: readonly string[], message: RegExp])[] = [
    [["--log-outputs=default,stdout"], /^multi logoutput for "default" is not supported yet$/],
    [["--enable-log-rotation"], /^--log-outputs requires a single file path/],
    [["--log-outputs=/a,/b", "--enable-log-rotation"], /requires a single file path/],
    [[...rotated, "--log-rotation-config-json={"], /must be a JSON object$/],
    [[...rotated, '--log-rotation-config-json={"maxage":"1d"}'], /maxage is a whole number$/],
    [["--log-format=xml"], /must be json or console$/],
  ];
  for (const [args, message] of rows) assert.match(rejection({ args }).message, message);
});
