// The commands: which one a line means, what dev and member are told, and the help.
import assert from "node:assert/strict";
import { test } from "node:test";
import { defaultRequestLimits } from "../../../src/base/requestLimits.ts";
import {
  asksHelp,
  asksVersion,
  command,
  type DevConfig,
  serverCommand,
} from "../../../src/cli/serve/command.ts";
import { etcdFlags } from "../../../src/cli/serve/etcdFlags.ts";
import { helpText } from "../../../src/cli/serve/help.ts";
import { type ServeConfig, serveConfig } from "../../../src/cli/serve/serve.ts";
import { addressText, parseAddress } from "../../../src/server/host/address.ts";

const three = "m1=ws://a:1,m2=ws://[::1]:2,m3=ws://c.example:3";
const needed = ["--name", "m2", "--data-dir", "d", "--initial-cluster", three];

/** What one member runs with; undefined when the command is another one. */
function server(args: readonly string[], environment = {}): ServeConfig | undefined {
  const found = serverCommand(args, environment);
  return found && serveConfig({ ...found, readFile: () => assert.fail("no file is named") });
}

test("quorlet member is the server with defaults of its own, and without variables", () => {
  const url = "ws://[::1]:2";
  const same = [
    ...needed,
    `--initial-advertise-peer-urls=${url}`,
    `--listen-peer-urls=${url}`,
    "--listen-client-urls=http://127.0.0.1:2379",
    "--advertise-client-urls=http://127.0.0.1:2379",
    "--initial-cluster-token=quorlet-cluster",
    "--log-level=warn",
  ];
  assert.deepEqual(server(["member", ...needed], { ETCD_NAME: "other" }), server(same));
});

test("quorlet member takes all its options, and those of the server", () => {
  const told = server([
    "member",
    ...needed,
    "--listen-peer",
    "0.0.0.0:7",
    "--listen-client=0.0.0.0:8",
    "--advertise-client-url",
    "http://b:9",
    "--initial-cluster-token",
    "t",
    "--initial-cluster-state",
    "existing",
    "--watch-progress-notify-interval",
    "2s",
    "--log-level",
    "silent",
    "--heartbeat-interval=50",
  ]);
  assert.ok(told);
  assert.deepEqual(
    told.listenPeers.map(({ address }) => address),
    [{ host: "0.0.0.0", port: 7 }],
  );
  assert.deepEqual(told.clients.listen, { host: "0.0.0.0", port: 8 });
  assert.deepEqual(told.advertiseClientUrls, ["http://b:9"]);
  assert.deepEqual(
    [told.token, told.initialState, told.watchProgressMs, told.logLevel, told.timing.tickMs],
    ["t", "existing", 2000, "silent", 50],
  );
});

test("quorlet member refuses what would begin a cluster by mistake", () => {
  const rows: readonly [args: readonly string[], message: RegExp][] = [
    [needed.slice(2), /^quorlet member needs --name$/],
    [needed.slice(0, 4), /^quorlet member needs --initial-cluster$/],
    [["--name=m4", ...needed.slice(2)], /couldn't find local name "m4"/],
    [[...needed, "--listen-peers=a:1"], /not defined: --listen-peers/],
  ];
  for (const [args, message] of rows) assert.throws(() => server(["member", ...args]), { message });
});

test("flags alone are for the server, and so is nothing where variables speak", () => {
  assert.equal(server(["-name=a"])?.name, "a");
  assert.equal(server(["serve", "--name=a"])?.name, "a");
  assert.equal(server([], { ETCD_NAME: "a" })?.name, "a");
  assert.equal(server([], { HOME: "/", ETCD_PORT: "tcp://10.0.0.1:2379" }), undefined);
  assert.equal(server(["dev"], { ETCD_NAME: "a" }), undefined);
});

test("help is given wherever it is asked for, and dev has its own", () => {
  for (const line of [
    "--help",
    "-h",
    "-help",
    "help",
    "serve --help",
    "member -h",
    "--name a -h",
  ]) {
    assert.ok(asksHelp(line.split(" ")), line);
  }
  for (const line of ["", "dev --help", "bench --help", "--name help"]) {
    assert.ok(!asksHelp(line.split(" ")), line);
  }
});

test("the version is told for any line of flags that asks for it", () => {
  for (const line of ["--version", "-version", "--name a --version"]) {
    assert.ok(asksVersion(line.split(" ")), line);
  }
  for (const line of ["", "dev --version", "--name=a"])
    assert.ok(!asksVersion(line.split(" ")), line);
});

test("the help begins with dev and describes every flag once", () => {
  const text = helpText();
  assert.match(text, /^[^\n]+\n\n {2}quorlet dev\n/);
  const described = [...text.matchAll(/^ {2}--([a-z0-9-]+) '.*'\n {4}[A-Za-z].*\.$/gm)];
  assert.deepEqual(
    described.map(([, name]) => name).toSorted(),
    etcdFlags.map(({ name }) => name).toSorted(),
  );
});

test("addresses are read and written as in URLs", () => {
  const rows = [
    { text: "127.0.0.1:0", want: { host: "127.0.0.1", port: 0 } },
    { text: "node-1.example:65535", want: { host: "node-1.example", port: 65_535 } },
    { text: "[fe80::1]:80", want: { host: "fe80::1", port: 80 } },
    { text: "fe80::1:80", want: undefined },
    { text: "a:", want: undefined },
    { text: ":1", want: undefined },
    { text: "a b:1", want: undefined },
  ];
  for (const { text, want } of rows) {
    assert.deepEqual(parseAddress(text), want, text);
    if (want !== undefined) assert.equal(addressText(want), text);
  }
});

test("what dev is told goes before the defaults", async () => {
  const dev = async (...args: string[]): Promise<DevConfig> => {
    let config: DevConfig | undefined;
    const refuse = async (): Promise<void> => assert.fail("not this command");
    const program = command({
      bench: refuse,
      dev: async (settings) => {
        config = settings;
      },
    });
    await program.parseAsync(["dev", ...args], { from: "user" });
    assert.ok(config);
    return config;
  };
  const plain = await dev();
  assert.deepEqual(
    [plain.members, plain.leaseReads, plain.storeEngine, plain.clientPorts],
    [3, false, "auto", [2379, 22379, 32379]],
  );
  assert.equal((await dev("--store-engine", "lmdb")).storeEngine, "lmdb");
  assert.equal(plain.cors, undefined);
  const pages = ["http://a.example", "https://b.example:8443"];
  assert.deepEqual((await dev("--cors", pages.join(", "))).cors, pages);
  assert.deepEqual(plain.requests, defaultRequestLimits);
  assert.equal(plain.autoCompaction, undefined);
  const brief = await dev("--auto-compaction-retention", "30m");
  assert.deepEqual(brief.autoCompaction, { mode: "periodic", periodMs: 1_800_000 });
  const large = await dev("--max-txn-ops", "1000", "--max-request-bytes", "10485760");
  assert.deepEqual(large.requests, { txnOpsMax: 1_000, requestBytesMax: 10_485_760 });
  const told = await dev("--lease-reads", "--memory", "--members", "1", "--client-ports", "7001");
  const { members, leaseReads, dataDir, clientPorts } = told;
  assert.deepEqual(
    { members, leaseReads, dataDir, clientPorts },
    {
      members: 1,
      leaseReads: true,
      dataDir: undefined,
      clientPorts: [7001],
    },
  );
});
