// Server settings: etcd's flags, variables and file, and a one-line message for every error.
import assert from "node:assert/strict";
import { test } from "node:test";
import { parseDuration } from "../../../src/base/duration.ts";
import { requestBytesCeiling } from "../../../src/base/requestLimits.ts";
import { nearestFlag } from "../../../src/cli/flags/flag.ts";
import { ConfigError } from "../../../src/cli/serve/configError.ts";
import { serverFlags } from "../../../src/cli/serve/flags.ts";
import { type ServeConfig, serveConfig } from "../../../src/cli/serve/serve.ts";

interface Given {
  readonly args?: readonly string[];
  readonly environment?: Readonly<Record<string, string>>;
  readonly file?: string | Uint8Array;
}

function config({ args = [], environment = {}, file }: Given): ServeConfig {
  const readFile = (path: string): Uint8Array => {
    if (file === undefined) throw new Error(`ENOENT: no such file, open '${path}'`);
    return typeof file === "string" ? Buffer.from(file) : file;
  };
  return serveConfig({ args, environment, readFile });
}

function rejection(given: Given): { readonly message: string; readonly exitCode: number } {
  try {
    config(given);
  } catch (error) {
    assert.ok(error instanceof ConfigError, String(error));
    return { message: error.message, exitCode: error.exitCode };
  }
  return assert.fail("no refusal");
}

/** As a usual docker-compose file has it, but for the binary's name. */
const compose = [
  "--name",
  "n2",
  "--advertise-client-urls",
  "http://n2:2379",
  "--listen-client-urls",
  "http://0.0.0.0:2379",
  "--initial-advertise-peer-urls",
  "http://n2:2380",
  "--listen-peer-urls",
  "http://0.0.0.0:2380",
  "--initial-cluster-token",
  "t",
  "--initial-cluster",
  "n1=http://n1:2380,n2=http://n2:2380,n3=http://n3:2380",
  "--initial-cluster-state",
  "new",
];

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

test("flags are accepted with two dashes, one dash or an equals sign", () => {
  const single = compose.map((arg) => arg.replace(/^--/, "-"));
  const joined = compose.flatMap((arg, i) => (i % 2 === 0 ? [`${arg}=${compose[i + 1]}`] : []));
  for (const args of [compose, single, joined]) {
    const found = config({ args });
    assert.equal(found.name, "n2");
    assert.equal(found.token, "t");
    assert.deepEqual(texts(found.listenPeers), ["http://0.0.0.0:2380"]);
    assert.deepEqual(found.advertiseClientUrls, ["http://n2:2379"]);
    assert.deepEqual(
      found.initialCluster.map(({ name }) => name),
      ["n1", "n2", "n3"],
    );
  }
});

test("flags override variables, and variables override defaults", () => {
  const environment = { ETCD_NAME: "env", ETCD_HEARTBEAT_INTERVAL: "50", PATH: "/bin" };
  const found = config({ args: ["--name=line"], environment });
  assert.equal(found.name, "line");
  assert.equal(found.settings.timing.tickMs, 50);
  assert.deepEqual(found.warnings, ["--name shadows the variable ETCD_NAME"]);
});

test("a configuration file replaces all other sources, with flag names as keys and durations in nanoseconds", () => {
  const file = [
    "name: m1",
    "heartbeat-interval: 20",
    "experimental-watch-progress-notify-interval: 2000000000",
    "listen-client-urls: http://127.0.0.1:1",
    "advertise-client-urls: http://127.0.0.1:1",
  ].join("\n");
  const args = ["--config-file", "f.yaml", "--name", "other"];
  const found = config({ args, environment: { ETCD_NAME: "env" }, file });
  assert.equal(found.name, "m1");
  assert.equal(found.settings.timing.tickMs, 20);
  assert.equal(found.settings.watchProgressMs, 2000);
  assert.deepEqual(found.warnings, [
    "with a configuration file, these are ignored: --name, ETCD_NAME",
  ]);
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

test("flags without effect are accepted with one warning, with or without the experimental prefix", () => {
  for (const name of ["experimental-compaction-batch-limit", "compaction-batch-limit"]) {
    const { warnings } = config({ args: [`--${name}`, "5"] });
    assert.deepEqual(warnings, [
      "--compaction-batch-limit is ignored: compaction runs incrementally between requests",
    ]);
  }
  assert.equal(config({ args: ["--max-wals=9223372036854775807"] }).warnings.length, 1);
  assert.deepEqual(config({ args: ["--enable-pprof=false"] }).warnings, []);
  assert.equal(config({ args: ["--enable-pprof"] }).warnings.length, 1);
});

test("client listeners support several addresses, TLS, separate HTTP URLs and Unix sockets", () => {
  const certificate = ["--cert-file", "c", "--key-file", "k"];
  const advertise = ["--advertise-client-urls", "https://a:1"];
  const found = config({
    args: [
      ...certificate,
      ...advertise,
      "--listen-client-urls",
      "https://a:1,http://b:2,unix:///s",
      "--trusted-ca-file",
      "ca",
      "--client-cert-auth",
      "--client-crl-file",
      "r",
      "--listen-client-http-urls",
      "https://a:3",
      "--tls-min-version",
      "TLS1.3",
      "--listen-metrics-urls",
      "http://a:4",
      "--client-cert-allowed-hostname",
      "h",
      "--cors",
      "http://p",
      "--host-whitelist",
      "h1,h2",
    ],
  });
  assert.deepEqual(found.clients.listen, { host: "a", port: 1 });
  assert.deepEqual(found.clients.listeners, {
    tls: {
      certFile: "c",
      keyFile: "k",
      clientCertAuth: true,
      trustedCaFile: "ca",
      crlFile: "r",
      allowedHostname: "h",
      minVersion: "TLSv1.3",
    },
    main: { secure: true, serves: "grpc" },
    more: [
      { at: { host: "b", port: 2 }, secure: false, serves: "grpc" },
      { at: { host: "localhost", port: 0, path: "/s" }, secure: false, serves: "grpc" },
      { at: { host: "a", port: 3 }, secure: true, serves: "http" },
      { at: { host: "a", port: 4 }, secure: false, serves: "metrics" },
    ],
    cors: ["http://p"],
    hostWhitelist: ["h1", "h2"],
  });
  assert.equal(found.warnings.length, 2, "two client addresses are plain beside a certificate");
});

test("any certificate flag combined with plain HTTP URLs causes a warning", () => {
  const client = /^the scheme of client URL http:\/\/localhost:2379 is HTTP: /;
  const peer = /^the scheme of peer URL http:\/\/localhost:2380 is HTTP: /;
  const rows: readonly [args: readonly string[], url: RegExp, passedOver: RegExp][] = [
    [["--client-cert-auth"], client, /: --client-cert-auth has no effect there$/],
    [["--trusted-ca-file=a"], client, /: --trusted-ca-file has no effect there$/],
    [["--client-crl-file=r"], client, /: --client-crl-file has no effect there$/],
    [["--client-cert-allowed-hostname=h"], client, /: --client-cert-allowed-hostname has/],
    [["--cert-file=c"], client, /: it is served without the certificate$/],
    [["--key-file=k"], client, /: it is served without the certificate$/],
    [["--auto-tls"], client, /: it is served without the certificate$/],
    [["--cert-file=c", "--key-file=k", "--client-cert-auth"], client, /certificate, and --client/],
    [["--peer-client-cert-auth"], peer, /: it is served without --peer-client-cert-auth$/],
    [["--peer-cert-file=c", "--peer-key-file=k"], peer, /: it is served without --peer-cert-file$/],
  ];
  for (const [args, url, passedOver] of rows) {
    const found = config({ args });
    assert.equal(found.clients.listeners.tls, undefined, args.join(" "));
    assert.equal(found.warnings.length, 1, args.join(" "));
    assert.match(found.warnings.join(), url);
    assert.match(found.warnings.join(), passedOver);
  }
});

test("a configuration error names the flag, variable or file that caused it", () => {
  const rows: readonly [given: Given, message: RegExp, exitCode: number][] = [
    [{ args: ["--max-wals=five"] }, /^invalid value "five" for flag --max-wals: /, 2],
    [{ environment: { ETCD_MAX_WALS: "five" } }, /^invalid value "five" for ETCD_MAX_WALS: /, 1],
    [
      { environment: { ETCD_LOG_LEVEL: "loud" } },
      /"loud" for ETCD_LOG_LEVEL: it must be one of/,
      1,
    ],
    [
      { args: ["--config-file=f"], file: "client-transport-security: {auto-tls: maybe}" },
      /^invalid value "maybe" for client-transport-security\.auto-tls in f: it must be true or false$/,
      1,
    ],
    [{ environment: { ETCD_PROXY: "on" } }, /^ETCD_PROXY is not supported/, 1],
  ];
  for (const [given, message, exitCode] of rows) {
    const found = rejection(given);
    assert.match(found.message, message);
    assert.equal(found.exitCode, exitCode, found.message);
  }
});

test("out-of-range values are corrected as etcd corrects them", () => {
  const rows: readonly [args: readonly string[], same: readonly string[]][] = [
    [["--snapshot-count=0", "--snapshot-catchup-entries=0"], []],
    [["--log-level=WARN"], ["--log-level=warn"]],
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

test("advertising a wildcard address causes a warning", () => {
  const url = (host: string): string => `http://${host}:2380`;
  for (const host of ["0.0.0.0", "[::]"]) {
    const peers = `--initial-advertise-peer-urls=${url(host)}`;
    const found = config({ args: [peers, `--initial-cluster=default=${url(host)}`] });
    assert.deepEqual(texts(found.advertisePeerUrls), [url(host)]);
    const warning = `other hosts cannot connect to ${url(host)}`;
    assert.deepEqual(found.warnings, [`--initial-advertise-peer-urls: ${warning}`]);
    const file = `listen-client-urls: ${url(host)}`;
    assert.deepEqual(config({ args: ["--config-file=f"], file }).warnings, [
      `--advertise-client-urls: ${warning}`,
    ]);
  }
  assert.deepEqual(
    config({ args: [`--initial-advertise-peer-urls=${url("[::1]")}`] }).warnings,
    [],
  );
});

test("Kubernetes service variables for a service named etcd are ignored", () => {
  const environment = {
    ETCD_PORT: "tcp://10.0.0.1:2379",
    ETCD_PORT_2379_TCP_ADDR: "10.0.0.1",
    ETCD_SERVICE_HOST: "10.0.0.1",
    ETCD_SERVICE_PORT_CLIENT: "2379",
  };
  const warning = `ignoring unrecognized environment variables: ${Object.keys(environment).join(", ")}`;
  assert.deepEqual(config({ environment }), { ...config({}), warnings: [warning] });
});

test("a configuration file is read despite encodings and characters added by editors, shells and web pages", () => {
  const lines = [
    "# käse",
    "name: käse",
    "listen-client-urls: https://a:1",
    "client-transport-security:",
    "  auto-tls: true",
  ];
  const file = lines.join("\n");
  const rows: readonly [what: string, file: string | Uint8Array][] = [
    ["UTF-8 with a mark", `\ufeff${file}`],
    ["UTF-16 of PowerShell", Buffer.from(`\ufeff${lines.join("\r\n")}`, "utf16le")],
    ["lines that end by a carriage return", lines.join("\r")],
    ["spaces that do not break", file.replaceAll(" ", "\u00a0")],
  ];
  const args = ["--config-file=f"];
  assert.equal(config({ args, file }).name, "käse");
  assert.deepEqual(config({ args, file }).clients.listeners.tls, { auto: true });
  for (const [what, other] of rows) {
    assert.deepEqual(config({ args, file: other }), config({ args, file }), what);
  }
  const { message } = rejection({ args, file: Buffer.from(`\n${file}`, "latin1") });
  assert.match(message, /^f: line 2 is not UTF-8 but in an older code page/);
});

test("a configuration file without settings is reported", () => {
  const warnings = ["f is empty, so every setting has its default"];
  for (const file of ["", "# name: a\n", "---\n"]) {
    assert.deepEqual(
      config({ args: ["--config-file=f"], file }),
      { ...config({}), warnings },
      file,
    );
  }
});

test("configuration file errors that etcd ignores cause warnings", () => {
  const file = "name: a\nmy-note: x\ndata_dir: x\nname: b\n---\nname: c\n";
  const found = config({ args: ["--config-file=f"], file });
  assert.equal(found.name, "b");
  assert.deepEqual(found.warnings, [
    "f: line 4: a key is repeated; its last value is used",
    "f: line 5: a new document starts here; it is ignored",
    "f: my-note is not a setting and is ignored",
    "f: data_dir is not a setting and is ignored; did you mean data-dir?",
  ]);
});

test("a member with existing data needs no bootstrap flags", () => {
  const isInUse = (dataDir: string): boolean => dataDir === "d";
  const two = ["--initial-cluster", "m1=http://a:1,m2=http://b:1"];
  const rows: readonly [flags: readonly string[], count: number, warning: RegExp | undefined][] = [
    [[], 0, undefined],
    [["--name", "m1", "--initial-advertise-peer-urls", "http://a:1", ...two], 2, undefined],
    [["--name", "x", ...two], 0, /couldn't find local name "x".*: ignored/],
    [["--initial-cluster", "garbage"], 0, /must be name=URL: ignored/],
    [["--discovery-srv", "gone.example"], 0, undefined],
  ];
  for (const [flags, count, warning] of rows) {
    const args = ["--data-dir", "d", ...flags];
    const found = serveConfig({ args, environment: {}, readFile: () => Buffer.of(), isInUse });
    assert.equal(found.initialCluster.length, count, flags.join(" "));
    assert.deepEqual(found.discovery, {});
    assert.equal(found.warnings.length, warning === undefined ? 0 : 1);
    if (warning !== undefined) assert.match(found.warnings.join(), warning);
  }
});

test("flags set the client listener options and the slow request threshold", () => {
  const listeners = (...args: readonly string[]): unknown => {
    const { main, more, ...rest } = config({ args }).clients.listeners;
    return rest;
  };
  const never = { afterMs: Number.POSITIVE_INFINITY, responseMsMax: 0 };
  const rows: readonly (readonly [arg: string, want: object])[] = [
    ["--enable-grpc-gateway=false", { json: false }],
    ["--max-client-connections=50000", { connectionsMax: 50_000 }],
    ["--max-client-connections=10000", { connectionsMax: 10_000 }],
    ["--max-concurrent-streams=100", { streamsMax: 100 }],
    ["--grpc-keepalive-interval=10s", { keepAlive: { afterMs: 10_000, responseMsMax: 20_000 } }],
    ["--grpc-keepalive-interval=0", { keepAlive: never }],
    ["--grpc-keepalive-timeout=0s", { keepAlive: never }],
  ];
  for (const [arg, want] of rows) assert.deepEqual(listeners(arg), want, arg);
  assert.match(
    rejection({ args: ["--max-concurrent-streams=4294967296"] }).message,
    /from 0 to 4294967295$/,
  );
  const slow = ["--experimental-warning-apply-duration=1s", "--warning-unary-request-duration=2s"];
  assert.deepEqual(config({ args: slow }).settings.slowMs, { apply: 1_000, request: 2_000 });
  assert.equal(config({ args: ["--debug"] }).settings.logLevel, "debug");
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
  for (const [args, want] of rows)
    assert.deepEqual(config({ args }).settings.dataChecks, want, `${args}`);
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

test("unsupported flags are rejected, not ignored", () => {
  for (const [name, { kind, status, fallback }] of Object.entries(serverFlags)) {
    if (status !== "unsupported") continue;
    const other = kind === "bool" ? String(fallback !== "true") : kind === "integer" ? "7" : "x";
    assert.match(rejection({ args: [`--${name}=${other}`] }).message, /is not supported/, name);
    assert.doesNotThrow(() => config({ args: [`--${name}=${fallback}`] }), name);
  }
});

test("every configuration error is one line and has etcd's exit code", () => {
  const two = ["--initial-cluster", "m1=http://a:1,m2=http://b:1"];
  const secure = ["--listen-client-urls", "https://a:1", "--advertise-client-urls", "https://a:1"];
  const registry = ["--discovery-token", "t", "--discovery-endpoints", "a:1"];
  const rows: readonly [args: readonly string[], message: RegExp, exitCode: number][] = [
    [["--nmae", "x"], /not defined: --nmae; did you mean --name\?/, 2],
    [["--listen-client-url", "x"], /did you mean --listen-client-urls\?/, 2],
    [["--zzzzzzzzzz"], /not defined: --zzzzzzzzzz$/, 2],
    [["name"], /'name' is not a valid flag$/, 1],
    [["--", "--name=a"], /'--' is not a valid flag$/, 1],
    [["--enable-pprof", "false"], /'false' is not a valid flag; write --enable-pprof=false$/, 1],
    [["--initial-cluster="], /it must be name=URL/, 2],
    [["--name"], /needs an argument: --name$/, 2],
    [
      ["--name", "--data-dir", "d"],
      /needs an argument: --name, which is followed by --data-dir$/,
      2,
    ],
    [["---name=a"], /bad flag syntax: ---name=a/, 2],
    [["--heartbeat-interval", "1.5"], /whole number/, 2],
    [["--heartbeat-interval", "300"], /at least as 5 times/, 1],
    [["--election-timeout", "60000"], /too long/, 1],
    [["--initial-cluster-state", "old"], /new or existing/, 2],
    [["--listen-peer-urls", "ftp://a:1"], /scheme/, 1],
    [["--listen-peer-urls", "http://a"], /host:port/, 1],
    [["--listen-client-urls", "http://a:1"], /advertise-client-urls is required/, 1],
    [["--name", "x", ...two], /couldn't find local name "x"/, 1],
    [["--name", "m1", ...two], /missing from --initial-advertise-peer-urls/, 1],
    [["--initial-cluster", "m1=http://a:1,m2=http://a:1", "--name", "m1"], /twice/, 1],
    [secure, /TLS key/, 1],
    [[...secure, "--cert-file", "c"], /must be set together/, 1],
    [[...secure, "--client-cert-auth"], /TLS key/, 1],
    [
      ["--listen-client-urls", ",", "--advertise-client-urls", "http://a:1"],
      /must contain a URL/,
      1,
    ],
    [["--arbiter", "--leader-priority=1"], /leader-priority.* 0 on an arbiter/, 2],
    [["--arbiter", "--read-replica"], /read-replica.* false on an arbiter/, 2],
    [["--tls-min-version=TLS1.1"], /unexpected TLS version "TLS1.1"/, 1],
    [["--tls-min-version=TLS1.3", "--tls-max-version=TLS1.2"], /min version .* is greater/, 1],
    [["--tls-min-version=TLS1.3", "--cipher-suites=TLS_AES_128_GCM_SHA256"], /only TLS1\.3/, 1],
    [["--cipher-suites=NONE"], /^--cipher-suites: unexpected TLS cipher suite "NONE"$/, 1],
    [["--discovery", "https://d"], /not supported: use --discovery-token/, 1],
    [["--discovery-token", "t"], /both --discovery-token and --discovery-endpoints must be set/, 1],
    [[...registry, ...two], /multiple discovery or bootstrap flags/, 1],
    [[...registry, "--discovery-endpoints", "a:1,"], /must not contain empty endpoints/, 1],
    [[...registry, "--discovery-cert", "c"], /--discovery-key must be set together/, 1],
    [[...registry, "--discovery-user", "u"], /--discovery-password is required/, 1],
    [["--discovery-srv", "d", ...two], /multiple discovery or bootstrap flags/, 1],
    [["--strict-reconfig-check=maybe"], /true or false/, 2],
    [["--experimental-watch-progress-notify-interval", "soon"], /duration/, 2],
    [["--config-file", "none.yaml"], /none\.yaml: no such file/, 1],
  ];
  for (const [args, message, exitCode] of rows) {
    const found = rejection({ args });
    assert.match(found.message, message);
    assert.equal(found.exitCode, exitCode, found.message);
    assert.doesNotMatch(found.message, /\n/);
  }
});

test("a configuration file with invalid structure or YAML is rejected with its path", () => {
  const rows: readonly [file: string, message: RegExp][] = [
    ["- a", /f: it must be a map/],
    ["name: {a: 1}", /f: name must be one value/],
    ["client-transport-security: 5", /must be a map/],
    [
      "peer-transport-security: {cert-file: a}",
      /^KeyFile and CertFile must both be present\[key: , cert: a\]$/,
    ],
    ["name: a\nmetrics: [", /^f: line 2: Flow sequence [^\n]*$/],
    ["\tname: a", /^f: line 1: Tabs are not allowed as indentation$/],
  ];
  for (const [file, message] of rows) {
    assert.match(rejection({ args: ["--config-file=f"], file }).message, message);
  }
});

test("peer TLS is configured by flags or by a file", () => {
  const https = ["--listen-peer-urls=https://127.0.0.1:1,http://127.0.0.1:2"];
  const pair = ["--peer-cert-file=c", "--peer-key-file=k"];
  const found = config({ args: [...https, ...pair, "--peer-client-cert-auth"] });
  assert.deepEqual(found.peerTls, { certFile: "c", keyFile: "k", clientCertAuth: true });
  assert.deepEqual(
    found.listenPeers.map(({ isTls }) => isTls),
    [true, false],
  );
  assert.deepEqual(config({ args: [...https, "--peer-auto-tls"] }).peerTls, { auto: true });
  const long = [...https, "--peer-auto-tls", "--self-signed-cert-validity=10"];
  assert.deepEqual(config({ args: long }).peerTls, { auto: true, validYears: 10 });
  assert.deepEqual(config({ args: [...pair, "--peer-auto-tls"] }).peerTls, {
    certFile: "c",
    keyFile: "k",
  });
  assert.equal(config({}).peerTls, undefined);
  const file = "peer-transport-security: {cert-file: c, key-file: k, trusted-ca-file: a}";
  assert.deepEqual(config({ args: ["--config-file=f"], file }).peerTls, {
    certFile: "c",
    keyFile: "k",
    trustedCaFile: "a",
  });
  assert.match(rejection({ args: https }).message, /KeyFile and CertFile are not presented$/);
  assert.match(
    rejection({ args: ["--peer-cert-allowed-cn=a", "--peer-cert-allowed-hostname=b"] }).message,
    /^AllowedCN and AllowedHostname are mutually exclusive/,
  );
});

test("TLS versions and cipher suites apply to both clients and peers", () => {
  const name = "TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384";
  const files = { certFile: "c", keyFile: "k" };
  const limits = { cipherSuites: [name], maxVersion: "TLSv1.2" };
  const found = config({
    args: [
      "--listen-client-urls=https://a:1",
      "--advertise-client-urls=https://a:1",
      "--cert-file=c",
      "--key-file=k",
      "--peer-cert-file=c",
      "--peer-key-file=k",
      `--cipher-suites=${name}`,
      "--tls-max-version=TLS1.2",
    ],
  });
  assert.deepEqual(found.clients.listeners.tls, { ...files, clientCertAuth: false, ...limits });
  assert.deepEqual(found.peerTls, { ...files, ...limits });
});

test("durations are parsed in Go's syntax", () => {
  const rows: readonly [string, number | undefined][] = [
    ["1h30m", 5_400_000],
    ["1.5s", 1500],
    ["0", 0],
    ["250ms", 250],
    ["2000000ns", 2],
    ["", undefined],
    ["5", undefined],
    ["s", undefined],
    ["1s x", undefined],
  ];
  for (const [text, ms] of rows) assert.equal(parseDuration(text), ms, text);
});

test("a flag is suggested only if its name is similar", () => {
  assert.equal(nearestFlag("data_dir", serverFlags), "data-dir");
  assert.equal(nearestFlag("qqqqqqqqqqqqqqqqqqqq", serverFlags), undefined);
});
