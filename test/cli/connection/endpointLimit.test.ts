import assert from "node:assert/strict";
import { test } from "node:test";
import { connect } from "../../../src/client/connect.ts";
import { ownCtl } from "../testEnvironment.ts";

test("a command and a client reject more than 256 endpoints", async () => {
  const many = Array.from({ length: 257 }, (_, i) => `https://${i}.invalid`);
  const message = /at most 256 endpoints may be given; received 257/;

  const { stderr } = await ownCtl({ args: ["get", "a", `--endpoints=${many}`] });

  assert.match(stderr, message);
  assert.throws(() => connect(many), { name: "RangeError", message });
});
