// The record of a command's flags: its types, and how commands derive one record from another.
import assert from "node:assert/strict";
import { test } from "node:test";
import { devFlags } from "../../../src/commandLine/catalog/serverFlags.ts";
import { gatherSettings } from "../../../src/launch/serve/sources.ts";
import { Settings } from "../../../src/launch/settings/settings.ts";
import { memberFlags } from "../../../src/launch/setup/memberFlags.ts";
import { initRecovery } from "../../../src/launch/setup/recoveryRequest.ts";
import { parseSetupLine } from "../../../src/launch/setup/setupLine.ts";

const serve = gatherSettings({ args: ["--name=m1"], environment: { ETCD_MAX_LEARNERS: "3" } });

test("the type check admits only the flags of the command, each as its own kind", () => {
  const dev = new Settings(devFlags);
  const init = parseSetupLine("init", [], {}).settings;
  const join = parseSetupLine("join", [], {}).settings;

  assert.equal(dev.text("rtt"), "0ms");
  // @ts-expect-error Only dev has this flag.
  assert.throws(() => serve.text("rtt"));

  assert.equal(serve.integer("max-learners"), 3);
  // @ts-expect-error The name is a text.
  assert.throws(() => serve.integer("name"));

  assert.equal(init.durationMs("token-ttl"), 86_400_000);
  // @ts-expect-error Only init has this flag.
  assert.equal(serve.isSet("token-ttl"), false);
  // @ts-expect-error Only init has this flag.
  assert.throws(() => join.durationMs("token-ttl"));
  // @ts-expect-error A recovery has settings of its own.
  assert.equal(init.isSet("from-backup"), false);

  // @ts-expect-error The result is one of the row's choices.
  assert.equal(serve.choice("log-format") === "text", false);
});

test("a record is frozen, and a derived one keeps the sources", () => {
  const derived = serve.with("max-learners", "5");

  assert.ok([serve, serve.given, serve.given.name].every(Object.isFrozen));
  assert.equal(serve.integer("max-learners"), 3);
  assert.equal(derived.integer("max-learners"), 5);
  assert.equal(derived.sourceOf("max-learners"), "ETCD_MAX_LEARNERS");
  assert.equal(derived.sourceOf("name"), "--name");
});

test("the --key-file of init is the key of a backup, and any other is the server's", () => {
  const args = ["--advertise=host1", "--key-file=age.key"];
  const init = parseSetupLine("init", [...args, "--from-backup=/backup"], {});

  assert.equal(initRecovery(init)?.keyFile, "age.key");
  assert.equal(memberFlags(init).flags.has("key-file"), false);
  assert.equal("key-file" in memberFlags(init).config.flags, false);

  const join = parseSetupLine("join", args, {});
  assert.throws(() => memberFlags(join), /--key-file cannot be used with init or join/);
  const variable = parseSetupLine("init", ["--advertise=host1"], { ETCD_KEY_FILE: "tls.key" });
  assert.throws(() => memberFlags(variable), /ETCD_KEY_FILE cannot be used with init or join/);
});
