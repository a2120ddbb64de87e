// A repeated flag is accumulated, or reported.
import assert from "node:assert/strict";
import { test } from "node:test";
import { Command } from "commander";
import { warnOfRepeatedFlags } from "../../../bench/repeatedFlags.ts";
import { parseLine } from "../../../src/cli/flags/clientSyntax.ts";
import { globalFlags } from "../../../src/cli/globals.ts";
import { devConfig } from "../../../src/launch/dev/dev.ts";
import { gatherSettings } from "../../../src/launch/serve/sources.ts";
import { ownCtl } from "../testEnvironment.ts";

const warningOf = (flag: string): string =>
  `--${flag} is given more than once; only its last value is used`;

test("a client command uses the last value, and warns without printing either", async () => {
  const args = ["version", "--password=one", "--password", "two"];
  const { code, stderr } = await ownCtl({ args });
  assert.equal(code, 0);
  assert.equal(stderr, `Warning: ${warningOf("password")}\n`);

  const line = parseLine(["-w", "json", "--write-out=table"], globalFlags);
  assert.equal(line.given.get("write-out"), "table");
  assert.equal(line.repeated.size, 1);

  const harmless = "--hex --hex -wjson -w json --endpoints a:1 --endpoints b:1";
  assert.equal(parseLine(harmless.split(" "), globalFlags).repeated.size, 0);
});

test("the server replaces a list as etcd does, and warns", () => {
  const settingsOf = (line: string) =>
    gatherSettings({ args: line.split(" "), environment: {}, readFile: () => assert.fail() });

  const settings = settingsOf("--cors http://a --cors http://b --name a --name a");
  assert.deepEqual(settings.list("cors"), ["http://b"]);
  assert.deepEqual(settings.warnings, [warningOf("cors")]);

  const emptied = settingsOf("--name a --name=");
  assert.equal(emptied.text("name"), "a");
  assert.deepEqual(emptied.warnings, ["the last --name is empty and ignored"]);
});

test("the lists that etcd does not have are accumulated", () => {
  const { scenario, warnings } = devConfig("--proxy a,b --proxy c".split(" "));

  const names = scenario.proxies.map(({ name }) => name);
  assert.deepEqual(names, ["a", "b", "c"]);
  assert.deepEqual(warnings, []);
});

test("a benchmark warns once of a flag with different values", (t) => {
  const printed = t.mock.method(console, "error", () => {});
  const program = new Command();
  program.command("put").option("--peer <kind>").option("--rate <n>");
  warnOfRepeatedFlags(program);

  program.parse("put --peer a --peer b --peer c --rate 1 --rate 1".split(" "), { from: "user" });

  assert.deepEqual(
    printed.mock.calls.map((call) => call.arguments),
    [[`Warning: ${warningOf("peer")}`]],
  );
});
