// The variables of the operator's shell that the systemd unit needs too.
import assert from "node:assert/strict";
import { test } from "node:test";
import { findMissingVariables } from "../../../src/launch/setup/serviceVariables.ts";

test("a variable is missing only if the member would use it and the unit lacks it", () => {
  const shell = { NODE_EXTRA_CA_CERTS: "ca.crt", no_proxy: "example.org" };
  const find = (assignments: string, { usesTunnel = false, usesProxy = false } = {}): string =>
    findMissingVariables(shell, assignments, { usesTunnel, usesProxy }).join();
  const usesBoth = { usesTunnel: true, usesProxy: true };

  assert.equal(find(""), "");
  assert.equal(find("#NODE_EXTRA_CA_CERTS=ca.crt", { usesTunnel: true }), "NODE_EXTRA_CA_CERTS");
  assert.equal(find("A=1 NODE_EXTRA_CA_CERTS=ca.crt", usesBoth), "no_proxy");
  assert.equal(find("NODE_EXTRA_CA_CERTS=ca.crt\nNO_PROXY=example.org", usesBoth), "");
});
