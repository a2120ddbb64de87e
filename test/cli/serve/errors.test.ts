// Invalid server settings: a one-line message and the exit code of etcd.
import assert from "node:assert/strict";
import { test } from "node:test";
import { nearestFlag } from "../../../src/cli/flags/flag.ts";
import { serverFlags } from "../../../src/cli/serve/flags.ts";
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

test("a flag is suggested only if its name is similar", () => {
  assert.equal(nearestFlag("data_dir", serverFlags), "data-dir");
  assert.equal(nearestFlag("qqqqqqqqqqqqqqqqqqqq", serverFlags), undefined);
});
