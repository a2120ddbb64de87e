// Stopping a program reaches every process that it has started, and none of them sees a suspension.
import assert from "node:assert/strict";
import { spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import { text } from "node:stream/consumers";
import { test } from "node:test";
import { listFromPs } from "../../src/cli/io/processList.ts";
import { terminateTrees } from "../../src/cli/io/processTree.ts";
import { noProc } from "../support/needs.ts";

const lacks = (program: string): string | false =>
  spawnSync("sh", ["-c", `command -v ${program}`]).status !== 0 && `${program} is not installed`;

/** @returns the output after the first line. It ends only when all processes have closed it. */
async function terminateWhenReady(script: string, list?: typeof listFromPs): Promise<string> {
  const child = spawn("bash", ["-c", script], { stdio: ["ignore", "pipe", "ignore"] });
  const output = text(child.stdout);
  await once(child.stdout, "readable");

  terminateTrees([child.pid ?? assert.fail()], list);
  return (await output).replace("ready\n", "");
}

for (const { source, list, skip } of [
  { source: "/proc", list: undefined, skip: noProc || lacks("bash") },
  { source: "ps", list: listFromPs, skip: lacks("ps") || lacks("bash") },
]) {
  test(`with ${source}, a script that keeps starting workers leaves none`, { skip }, async () => {
    const worker = "(sleep 30; echo survived)";
    const script = `for ((i = 0; i < 500; i++)); do ${worker} & ((i == 20)) && echo ready; done; wait`;
    assert.equal(await terminateWhenReady(script, list), "");
  });

  test(`with ${source}, a shell with job control sees its job end`, { skip }, async () => {
    const script = `set -m; trap : TERM; sh -c 'echo ready; exec sleep 30'; echo "status $?"`;
    assert.equal(await terminateWhenReady(script, list), "status 143\n");
  });
}
