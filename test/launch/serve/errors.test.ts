// Invalid server settings: a one-line message and the exit code of etcd.
import assert from "node:assert/strict";
import { test } from "node:test";
import { serverFlags } from "../../../src/commandLine/catalog/serverFlags.ts";
import { nearestFlag } from "../../../src/commandLine/flags/flag.ts";
import { config, type Given, rejection } from "./given.ts";

test("a configuration error names the flag, variable or file that caused it", () => {
  const rows: readonly { given: Given; message: RegExp; exitCode: number }[] = [
    {
      given: { args: ["--max-wals=five"] },
      message: /^invalid value "five" for flag --max-wals: /,
      exitCode: 2,
    },
    {
      given: { environment: { ETCD_MAX_WALS: "five" } },
      message: /^invalid value "five" for ETCD_MAX_WALS: /,
      exitCode: 1,
    },
    {
      given: { environment: { ETCD_LOG_LEVEL: "loud" } },
      message: /"loud" for ETCD_LOG_LEVEL: it must be one of/,
      exitCode: 1,
    },
    {
      given: { args: ["--config-file=f"], file: "client-transport-security: {auto-tls: maybe}" },
      message:
        /^invalid value "maybe" for client-transport-security\.auto-tls in f: it must be true or false$/,
      exitCode: 1,
    },
    {
      given: { environment: { ETCD_PROXY: "on" } },
      message: /^ETCD_PROXY is not supported/,
      exitCode: 1,
    },
  ];

  for (const { given, message, exitCode } of rows) {
    const found = rejection(given);
    assert.match(found.message, message);
    assert.equal(found.exitCode, exitCode, found.message);
  }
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
  const rows: readonly { args: readonly string[]; message: RegExp; exitCode: number }[] = [
    { args: ["--nmae", "x"], message: /not defined: --nmae; did you mean --name\?/, exitCode: 2 },
    {
      args: ["--listen-client-url", "x"],
      message: /did you mean --listen-client-urls\?/,
      exitCode: 2,
    },
    { args: ["--ca-file", "x"], message: /did you mean --trusted-ca-file\?/, exitCode: 2 },
    { args: ["--peer-ca-file=x"], message: /did you mean --peer-trusted-ca-file\?/, exitCode: 2 },
    { args: ["--zzzzzzzzzz"], message: /not defined: --zzzzzzzzzz$/, exitCode: 2 },
    { args: ["name"], message: /'name' is not a valid flag$/, exitCode: 1 },
    { args: ["--", "--name=a"], message: /'--' is not a valid flag$/, exitCode: 1 },
    {
      args: ["--enable-pprof", "false"],
      message: /'false' is not a valid flag; write --enable-pprof=false$/,
      exitCode: 1,
    },
    { args: ["--initial-cluster="], message: /it must be name=URL/, exitCode: 2 },
    { args: ["--name"], message: /needs an argument: --name$/, exitCode: 2 },
    {
      args: ["--name", "--data-dir", "d"],
      message: /needs an argument: --name, which is followed by --data-dir$/,
      exitCode: 2,
    },
    { args: ["---name=a"], message: /bad flag syntax: ---name=a/, exitCode: 2 },
    { args: ["--heartbeat-interval", "1.5"], message: /whole number/, exitCode: 2 },
    { args: ["--heartbeat-interval", "300"], message: /at least as 5 times/, exitCode: 1 },
    { args: ["--election-timeout", "60000"], message: /too long/, exitCode: 1 },
    { args: ["--initial-cluster-state", "old"], message: /new or existing/, exitCode: 2 },
    { args: ["--listen-peer-urls", "ftp://a:1"], message: /scheme/, exitCode: 1 },
    { args: ["--listen-peer-urls", "http://a"], message: /host:port/, exitCode: 1 },
    {
      args: ["--listen-client-urls", "http://a:1"],
      message: /advertise-client-urls is required/,
      exitCode: 1,
    },
    { args: ["--name", "x", ...two], message: /couldn't find local name "x"/, exitCode: 1 },
    {
      args: ["--name", "m1", ...two],
      message: /missing from --initial-advertise-peer-urls/,
      exitCode: 1,
    },
    {
      args: ["--initial-cluster", "m1=http://a:1,m2=http://a:1", "--name", "m1"],
      message: /twice/,
      exitCode: 1,
    },
    { args: secure, message: /TLS key/, exitCode: 1 },
    { args: [...secure, "--cert-file", "c"], message: /must be set together/, exitCode: 1 },
    { args: [...secure, "--client-cert-auth"], message: /TLS key/, exitCode: 1 },
    {
      args: ["--listen-client-urls", ",", "--advertise-client-urls", "http://a:1"],
      message: /must contain a URL/,
      exitCode: 1,
    },
    {
      args: ["--arbiter", "--leader-priority=1"],
      message: /leader-priority.* 0 on an arbiter/,
      exitCode: 2,
    },
    {
      args: ["--arbiter", "--read-replica"],
      message: /read-replica.* false on an arbiter/,
      exitCode: 2,
    },
    { args: ["--tls-min-version=TLS1.1"], message: /unexpected TLS version "TLS1.1"/, exitCode: 1 },
    {
      args: ["--tls-min-version=TLS1.3", "--tls-max-version=TLS1.2"],
      message: /min version .* is greater/,
      exitCode: 1,
    },
    {
      args: ["--tls-min-version=TLS1.3", "--cipher-suites=TLS_AES_128_GCM_SHA256"],
      message: /only TLS1\.3/,
      exitCode: 1,
    },
    {
      args: ["--cipher-suites=NONE"],
      message: /^--cipher-suites: unexpected TLS cipher suite "NONE"$/,
      exitCode: 1,
    },
    {
      args: ["--discovery", "https://d"],
      message: /not supported: use --discovery-token/,
      exitCode: 1,
    },
    {
      args: ["--discovery-token", "t"],
      message: /both --discovery-token and --discovery-endpoints must be set/,
      exitCode: 1,
    },
    { args: [...registry, ...two], message: /multiple discovery or bootstrap flags/, exitCode: 1 },
    {
      args: [...registry, "--discovery-endpoints", "a:1,"],
      message: /must not contain empty endpoints/,
      exitCode: 1,
    },
    {
      args: [...registry, "--discovery-cert", "c"],
      message: /--discovery-key must be set together/,
      exitCode: 1,
    },
    {
      args: [...registry, "--discovery-user", "u"],
      message: /--discovery-password is required/,
      exitCode: 1,
    },
    {
      args: ["--discovery-srv", "d", ...two],
      message: /multiple discovery or bootstrap flags/,
      exitCode: 1,
    },
    { args: ["--strict-reconfig-check=maybe"], message: /true or false/, exitCode: 2 },
    {
      args: ["--experimental-watch-progress-notify-interval", "soon"],
      message: /duration/,
      exitCode: 2,
    },
    { args: ["--config-file", "none.yaml"], message: /none\.yaml: no such file/, exitCode: 1 },
  ];

  for (const { args, message, exitCode } of rows) {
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

test("a flag is suggested only if its name is similar", () => {
  assert.equal(nearestFlag("data_dir", serverFlags), "data-dir");
  assert.equal(nearestFlag("qqqqqqqqqqqqqqqqqqqq", serverFlags), undefined);
});
