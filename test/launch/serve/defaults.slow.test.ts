// An empty setting, or its default in any spelling, has no effect, whatever its source. The
// exception is that it overrides a setting of the cluster.
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { test } from "node:test";
import { parseDuration } from "../../../src/base/time/duration.ts";
import { serverFlags } from "../../../src/commandLine/catalog/serverFlags.ts";
import type { ServerFlag } from "../../../src/commandLine/flags/serverFlag.ts";
import { resolveFlag } from "../../../src/commandLine/flags/serverSyntax.ts";
import type { ServeConfig } from "../../../src/launch/serve/serve.ts";
import { findEtcdRelease } from "../../support/servers/etcd.ts";
import { inputForms, type SettingsInput } from "../../support/settings.ts";
import { parseConfig } from "./given.ts";

const etcdFlags = Object.entries(serverFlags).map(([name, flag]) => ({ name, ...flag }));

function wholeConfig({ args = [], environment = {}, file }: SettingsInput): ServeConfig {
  return parseConfig({
    args: file === undefined ? args : ["--config-file=f", ...args],
    environment,
    readFile: () => Buffer.from(file ?? ""),
  });
}

/** The configuration, without the record of which settings of the cluster a 0 overrides. */
function config(input: SettingsInput): ServeConfig {
  const { settings, ...rest } = wholeConfig(input);
  return { ...rest, settings: { ...settings, turnedOff: { quota: false, autoCompaction: false } } };
}

test("a quota or retention of 0 overrides the cluster's setting, and an empty one does not", () => {
  for (const value of ["0", ""]) {
    const inputs = inputForms({ "quota-backend-bytes": value, "auto-compaction-retention": value });
    const isOff = value === "0";
    for (const input of inputs) {
      assert.deepEqual(wholeConfig(input).settings.turnedOff, {
        quota: isOff,
        autoCompaction: isOff,
      });
    }
  }
});

/** The default as people, charts and other programs write it. */
function spellings({ kind, fallback }: ServerFlag): readonly string[] {
  switch (kind) {
    case "bool":
      return fallback === "true" ? ["true", "TRUE", "t", "1"] : ["false", "False", "f", "0"];
    case "integer":
      return [fallback, `+${fallback}`];
    case "duration":
      return [fallback, `0h${fallback}`, `${(parseDuration(fallback) ?? 0) * 1e6}ns`];
    case "list":
    case "text":
      return fallback === "" ? [] : [fallback];
  }
}

test("every setting accepts its default value from a flag, variable or file", () => {
  const usual = config({});
  for (const flag of etcdFlags) {
    for (const text of spellings(flag)) {
      for (const given of inputForms({ [flag.name]: text })) {
        assert.deepEqual(config(given), usual, JSON.stringify(given));
      }
    }
  }
});

/** Defaults that etcd's help describes, with the value that a user would pass for each. */
const describedDefaults: Readonly<Record<string, string>> = {
  "${name}.etcd": "",
  "math.MaxUint32": "4294967295",
};

/** The flags whose defaults in etcd 3.7 differ from those that Quorlet keeps from 3.5. */
const changedDefaults = ["snapshot-count", "discovery-fallback", "v2-deprecation"];

for (const { name: release, binary, skip } of [findEtcdRelease("3.5"), findEtcdRelease("3.7")]) {
  test(`the defaults in the help of etcd ${release} do not change the configuration`, {
    skip,
  }, () => {
    assert.ok(binary);
    const help = execFileSync(binary.path, ["--help"], { encoding: "utf8", stdio: "pipe" });
    const rows = [...help.matchAll(/^ {2}--([a-z0-9-]+)(?: '(.*)'| (\S+))?$/gm)];
    assert.ok(rows.length > 90, help);

    for (const [, name = "", quoted, plain = ""] of rows) {
      const text = quoted ?? plain;
      assert.ok(resolveFlag(name, serverFlags), `no flag --${name}`);
      // An explicit * opens the JSON API to all pages, as etcd's default does.
      if (name === "cors") continue;
      if (release === "3.7" && changedDefaults.includes(name)) continue;

      for (const given of inputForms({ [name]: describedDefaults[text] ?? text })) {
        const found = config(given);
        const warnings = found.warnings.filter((warning) => !/ is empty\b/.test(warning));
        assert.deepEqual({ ...found, warnings }, config({}), JSON.stringify(given));
      }
    }
  });
}

/** An empty list of allowed names restricts nothing, but causes a warning. */
function withoutNameWarnings(found: ReturnType<typeof config>): ReturnType<typeof config> {
  const warnings = found.warnings.filter((warning) => !/.allowed..* is empty,/i.test(warning));
  return { ...found, warnings };
}

test("a configuration file may list every setting with its default, like etcd's sample file", () => {
  const tls = ["cert-file:", "key-file:", "client-cert-auth: false", "trusted-ca-file: ''"];
  const file = [
    ...etcdFlags.map(({ name, fallback }) => `${name}: ${JSON.stringify(fallback)}`),
    ...["client", "peer"].flatMap((side) => [
      `${side}-transport-security:`,
      ...[...tls, "auto-tls: false"].map((line) => `  ${line}`),
    ]),
  ];

  assert.deepEqual(withoutNameWarnings(config({ file: file.join("\n") })), config({}));
});

test("every flag accepts an empty value, and empty variables and file values count as unset", () => {
  const usual = config({});
  for (const { name, kind } of etcdFlags) {
    const [line, variable, file] = inputForms({ [name]: "" });
    for (const given of [variable, file, { file: `${name}:\n` }, { file: `${name}: ~\n` }]) {
      assert.ok(given);
      assert.deepEqual(withoutNameWarnings(config(given)), usual, JSON.stringify(given));
    }

    // etcd rejects most of these. One that is left out by accident is reported.
    if (name === "initial-cluster") continue;
    const warnings = kind === "text" || kind === "list" ? [] : [`--${name} is empty and ignored`];
    assert.deepEqual(withoutNameWarnings(config(line ?? {})), { ...usual, warnings }, name);
  }
});

test("list, duration and boolean defaults are accepted in other programs' notations", () => {
  const rows: readonly SettingsInput[] = [
    { args: ["--host-whitelist= * ,*"] },
    { args: ["--auto-compaction-retention=0s", "--grpc-keepalive-interval=120m"] },
    { args: ["--max-request-bytes=1_572_864", "--quota-backend-bytes=0x0"] },
    { file: "grpc-keepalive-min-time: 5000000000\nexperimental-corrupt-check-time: 0\n" },
    { file: 'enable-v2: "false"\npre-vote: yes\nauto-tls: off\n' },
    { file: "client-transport-security:\npeer-transport-security: {client-cert-auth: false}\n" },
  ];

  for (const given of rows) assert.deepEqual(config(given), config({}), JSON.stringify(given));
});

test("an empty flag falls back to its variable, and a flag with a value overrides it", () => {
  const environment = { ETCD_NAME: "variable", ETCD_AUTO_TLS: "true" };

  const found = config({ args: ["--name=", "--auto-tls=false"], environment });

  assert.equal(found.name, "variable");
  assert.equal(found.clients.listeners.tls, undefined);
  assert.deepEqual(found.warnings, ["--auto-tls shadows the variable ETCD_AUTO_TLS"]);
});
