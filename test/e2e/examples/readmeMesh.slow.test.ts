// Runs the README's commands for a mesh on one machine, with free ports.
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { freePorts } from "../../../bench/harness/ports.ts";
import { projectRoot } from "../../support/paths.ts";
import { printedToken, ready, SetupHost, succeeds } from "../../support/servers/setupHost.ts";

const readme = readFileSync(join(projectRoot, "README.md"), "utf8");

test("the README's three commands form a cluster of three voters", async (t) => {
  const [init = "", ...joins] = readme.match(/(?<=^npx quorlet ).* --advertise .*/gm) ?? [];
  const start = async (line: string, host = new SetupHost()) => {
    t.after(() => host.kill());
    const ports = [...(await freePorts(2))];
    const local = line.replace(/(?<=-port )\d+/g, () => `${ports.pop()}`);
    return await ready(host.quorlet(local.split(" ")));
  };

  const first = new SetupHost();
  const token = printedToken(await start(init, first));
  await Promise.all(joins.map((line) => start(line.replace("TOKEN", token))));

  const members = await succeeds(first.quorlet(["member", "list"]));
  assert.equal(members.match(/, started, .*, false$/gm)?.length, 3, members);
});
