// Command selection, the flags of dev and member, and help output.
import assert from "node:assert/strict";
import { test } from "node:test";
import { defaultRequestLimits } from "../../../src/base/requestLimits.ts";
import { completions } from "../../../src/cli/catalog/complete.ts";
import { devFlags, serverFlags } from "../../../src/commandLine/catalog/serverFlags.ts";
import type { ServerFlagTable } from "../../../src/commandLine/flags/serverFlag.ts";
import {
  findServeFlags,
  requestsHelp,
  requestsVersion,
} from "../../../src/commandLine/serverLine.ts";
import { type DevConfig, devConfig } from "../../../src/launch/dev/dev.ts";
import { devHelpText, serveHelpText } from "../../../src/launch/help.ts";
import { hasServerVariables } from "../../../src/launch/serve/command.ts";
import type { ServeConfig } from "../../../src/launch/serve/serve.ts";
import { addressText, parseAddress } from "../../../src/net/address.ts";
import { sharedSettings } from "../../../src/server/metrics/doctorFamilies.ts";
import { serverSettings } from "../../../src/server/settings.ts";
import { parseConfig } from "./given.ts";

const server = (args: readonly string[]): ServeConfig =>
  parseConfig({ args, environment: {}, readFile: () => assert.fail("no file is named") });

const serveFlagsOf = (program: string, ...args: readonly string[]) =>
  findServeFlags(["node", `/usr/bin/${program}`, ...args]);

test("the server starts if only flags or only environment variables are given", () => {
  assert.deepEqual(serveFlagsOf("quorlet", "-name=a"), ["-name=a"]);
  assert.deepEqual(serveFlagsOf("quorlet", "serve", "--name=a"), ["--name=a"]);
  assert.deepEqual(serveFlagsOf("etcd"), []);
  assert.ok(hasServerVariables({ ETCD_NAME: "a" }));
  assert.ok(!hasServerVariables({ HOME: "/", ETCD_PORT: "tcp://10.0.0.1:2379" }));
});

test("other commands, the help and the version do not select the script of serve", () => {
  assert.equal(serveFlagsOf("quorlet"), undefined);
  for (const line of ["dev", "init", "help serve", "serve -h", "--help", "--name a --version"]) {
    assert.equal(serveFlagsOf("etcd", ...line.split(" ")), undefined, line);
  }
});

test("a help flag works in any position, and bench has its own help", () => {
  for (const line of [
    "--help",
    "-h",
    "-help",
    "token list -h",
    "serve --help",
    "dev --help",
    "member -h",
    "--name a -h",
  ]) {
    assert.ok(requestsHelp(line.split(" ")), line);
  }

  for (const line of ["", "bench --help", "--name help"]) {
    assert.ok(!requestsHelp(line.split(" ")), line);
  }
});

test("a version flag prints the version regardless of other flags", () => {
  for (const line of ["--version", "-version", "--name a --version"]) {
    assert.ok(requestsVersion(line.split(" ")), line);
  }
  for (const line of ["", "dev --version", "--name=a"]) {
    assert.ok(!requestsVersion(line.split(" ")), line);
  }
});

test("the help describes every flag once and fits 80 columns", () => {
  for (const [text, flags] of [
    [serveHelpText(), serverFlags],
    [devHelpText(), devFlags],
  ] as const) {
    assert.deepEqual(text.match(/(?<=^ {2}--)[a-z0-9-]+/gm), Object.keys(flags));
    assert.doesNotMatch(text, /^.{81}/m);
  }
});

test("addresses are parsed and formatted in URL syntax", () => {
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

test("the flags of dev override its defaults", () => {
  const dev = (...args: string[]): DevConfig => devConfig(args);

  const plain = dev();
  assert.equal(plain.members, undefined);
  assert.equal(plain.leaseReads, false);
  assert.equal(plain.storeEngine, "auto");
  assert.deepEqual(plain.clientPorts, [2379, 22379, 32379]);

  assert.equal(dev("--store-engine", "lmdb").storeEngine, "lmdb");
  assert.equal(plain.cors, undefined);
  const pages = ["http://a.example", "https://b.example:8443"];
  assert.deepEqual(dev("--cors", pages.join(", ")).cors, pages);

  assert.deepEqual(plain.requests, defaultRequestLimits);
  assert.equal(plain.autoCompaction, undefined);
  const brief = dev("--auto-compaction-retention", "30m");
  assert.deepEqual(brief.autoCompaction, { mode: "periodic", periodMs: 1_800_000 });
  const large = dev("--max-txn-ops", "1000", "--max-request-bytes", "10485760");
  assert.deepEqual(large.requests, { txnOpsMax: 1_000, requestBytesMax: 10_485_760 });

  const parsed = dev("--lease-reads", "--memory", "--members", "1", "--client-ports", "7001");
  const { members, leaseReads, dataDir, clientPorts } = parsed;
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

test("--cors=* opens the JSON API, and /v1/ws only in dev", () => {
  const { cors, socketCors } = server(["--cors=*"]).clients.listeners ?? {};
  assert.deepEqual({ cors, socketCors }, { cors: ["*"], socketCors: [] });
  assert.deepEqual(devConfig(["--cors=*"]).cors, ["*"]);
});

test("every flag that dev shares with the server produces the same option", () => {
  const samples: Readonly<Record<string, readonly [value: string, option: keyof DevConfig]>> = {
    "data-dir": ["d", "dataDir"],
    ui: ["read", "ui"],
    cors: ["http://page.example", "cors"],
    "host-whitelist": ["a,b", "hostWhitelist"],
    "log-level": ["FATAL", "logLevel"],
    "wal-dir": ["w", "walDir"],
    "store-engine": ["lmdb", "storeEngine"],
    "auto-compaction-mode": ["revision", "autoCompaction"],
    "auto-compaction-retention": ["7", "autoCompaction"],
    "max-txn-ops": ["18446744073709551615", "requests"],
    "max-request-bytes": ["1e9", "requests"],
    "watch-progress-notify-interval": ["1ms", "watchProgressMs"],
    "max-client-connections": ["5", "clientConnectionsMax"],
    "memory-budget-bytes": ["268435456", "memoryBudgetBytes"],
    "lease-reads": ["true", "leaseReads"],
  };
  assert.deepEqual(
    Object.keys(samples),
    // The server ignores --proxy, which belongs to the v2 API of etcd.
    Object.keys(devFlags).filter((name) => name in serverFlags && name !== "proxy"),
  );

  const args = Object.entries(samples).map(([name, [value]]) => `--${name}=${value}`);
  const served: Readonly<Record<string, unknown>> = {
    ...server(args),
    ...server(args).settings,
    ...server(args).clients.listeners,
    clientConnectionsMax: server(args).clients.listeners.connectionsMax,
  };

  for (const [, option] of Object.values(samples)) {
    assert.deepEqual(devConfig(args)[option], served[option], option);
    assert.notDeepEqual(devConfig(args)[option], devConfig([])[option], option);
  }
});

test("dev rejects invalid and contradictory flags", () => {
  for (const [line, message] of [
    ["--members 10", /"10" for flag --members: .* from 1 to 9/],
    ["--membres 1", /did you mean --members/],
    ["--memory --data-dir d", /--memory cannot be used with --data-dir/],
    ["--memory --wal-dir d", /--memory cannot be used with --wal-dir/],
    ["--data-dir --memory", /needs an argument/],
    ["--data-dir=", /must not be empty/],
    ["--ui all", /one of off, read, write/],
  ] as const) {
    assert.throws(() => devConfig(line.split(" ")), message);
  }

  for (const ports of ["1,2", "1,1,2", "1,,2", "1,2,65536"]) {
    assert.throws(() => devConfig(["--client-ports", ports]), /one distinct port/);
  }
});

test("completion offers the flags and choices of each kind of command", async () => {
  for (const [line, expected] of [
    ["dev --mem", "--members= --memory --memory-budget-bytes="],
    ["dev --ui ", "off read write"],
    ["--listen-p", "--listen-peer-urls="],
    ["--name a --log-format=c", "--log-format=console"],
    ["serve --data-dir ", ""],
    ["get -w j", "json"],
    ["get --da", "--data-dir="],
    ["tok", "token"],
    ["token ", "create list revoke"],
    ["token --data-dir d r", "revoke"],
    ["token create --t", "--ttl="],
    ["token list ", ""],
    ["ca rotate --o", "--overlap="],
    ["init --quota-b", "--quota-backend-bytes="],
    ["help ca s", "status"],
    ["ctl lease g", "grant"],
    ["--endpoints=h:1 get --li", "--limit="],
  ] as const) {
    const found = await completions("quorlet", line.split(" "));
    assert.equal(found.map((word) => word.split("\t")[0]).join(" "), expected, line);
  }
});

test("every setting that doctor compares is a flag that a joining member repeats", () => {
  const compared = Object.keys(sharedSettings(serverSettings()));

  const unshared = compared.filter((flag) => !(serverFlags as ServerFlagTable)[flag]?.isShared);

  assert.deepEqual(unshared, []);
});
