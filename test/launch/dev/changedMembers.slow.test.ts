// After the members of `quorlet dev` have changed, its first error gives a command that works.
import assert from "node:assert/strict";
import { test } from "node:test";
import { Child } from "../../../bench/harness/child.ts";
import { tempDir } from "../../../bench/harness/tempDir.ts";
import { MemberId } from "../../../src/base/brand.ts";
import { Cluster } from "../../../src/cluster/cluster.ts";
import { MemberCountError } from "../../../src/cluster/dataLocation.ts";
import { explainMemberCount } from "../../../src/launch/dev/changedMembers.ts";
import { serverEntry } from "../../support/paths.ts";

const timeoutMs = 60_000;

const findFlags = (message: string): string => /quorlet (dev .*)$/.exec(message)?.[1] ?? message;

function startLine(line: string): Child {
  const args = ["-c", `exec "$0" "$1" ${line}`, process.execPath, serverEntry];
  return new Child({ command: "sh", args });
}

test("the printed command starts the members that are left", async () => {
  const dataDir = `${tempDir()}/my data`;
  {
    await using cluster = await Cluster.start({ members: 3, dataDir });
    await cluster.removeMember(cluster.member("m2").id);
  }

  const original = startLine(`dev --client-ports 0,0,0 --data-dir '${dataDir}' -- echo "it works"`);
  assert.equal(await original.ended({ timeoutMs }), "ended with 1");
  assert.match(original.output, /holds a cluster of 2 members, not 3/);

  const corrected = startLine(findFlags(original.output));
  assert.equal(await corrected.ended({ timeoutMs }), "ended with 0", corrected.output);
  assert.match(corrected.output, /^it works$/m);
});

const kept = {};
const removed = { removed: true };
const joined = { joined: true };

for (const { states, given, printed } of [
  { states: [kept, removed, kept], given: "--members 3 --ui off", printed: "--ui=off" },
  {
    states: [kept, removed, kept],
    given: "--client-ports 1,2,3",
    printed: "--client-ports=1,3 --members=2",
  },
  {
    states: [kept, removed, removed],
    given: "--members 2 --client-ports 1,3 --rtt 10ms",
    printed: "--members=1 --client-ports=1",
  },
  {
    states: [kept, joined],
    given: "--members 1 --client-ports 1 --seed a,b --seed c",
    printed: "--members=2 --client-ports=1,0 --seed=a,b --seed=c",
  },
]) {
  test(`${given} becomes ${printed}`, () => {
    const members = states.map((state, i) => ({
      ...state,
      name: `m${i + 1}`,
      id: MemberId(BigInt(i + 1)),
      peerUrls: [],
    }));
    const error = new MemberCountError("", { clusterId: 1n, members });

    assert.equal(findFlags(String(explainMemberCount(error, given.split(" ")))), `dev ${printed}`);
  });
}
