// The sources of server settings: flags, variables and the configuration file.
import assert from "node:assert/strict";
import { test } from "node:test";
import { parseDuration } from "../../../src/base/time/duration.ts";
import { config, rejection } from "./given.ts";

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

  for (const encoding of ["latin1", "utf16le"] as const) {
    const { message } = rejection({ args, file: Buffer.from(file, encoding) });
    assert.match(message, /^f: .*save the file as UTF-8/, encoding);
  }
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
