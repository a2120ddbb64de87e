// Members that move to an address with which another member is listed. The tests build on each
// other.
import assert from "node:assert/strict";
import { after, test } from "node:test";
import type { Child } from "../../../bench/harness/child.ts";
import { formCluster } from "../../../bench/harness/formCluster.ts";
import { freePorts } from "../../../bench/harness/ports.ts";
import { fieldsOf, listOf } from "../../../src/pki/protocol.ts";
import { LocalMember } from "../../../src/setup/localMember.ts";
import { ready, SetupHost, timeoutMs } from "../../support/servers/setupHost.ts";
import { retryTransient } from "../../support/turns.ts";

const hosts = { a: new SetupHost(), b: new SetupHost(), c: new SetupHost() };
after(() => Promise.all(Object.values(hosts).map((host) => host.kill())));

const ports = await freePorts(6);
const peerUrl = (n: number): string => `https://127.0.0.1:${ports[2 * n + 1]}`;

function run(name: keyof typeof hosts, line: string, n: number): Child {
  const portFlags = `--client-port ${ports[2 * n]} --peer-port ${ports[2 * n + 1]}`;
  const command = `${line} --name ${name} --advertise 127.0.0.1 ${portFlags}`;
  return hosts[name].quorlet(command.split(" "));
}

const prints = (child: Child, pattern: RegExp): Promise<unknown> =>
  child.line({ pattern, timeoutMs });
const moved = (child: Child): Promise<unknown> => prints(child, /peer URL is now/);

/** Asks member b, and waits for a quorum. */
async function listedUrls(): Promise<object> {
  const local = new LocalMember(hosts.b.dataDir);
  const { members } = await retryTransient(() => local.currentMembers(), "a quorum");
  const entries = listOf(members).map(fieldsOf);
  return Object.fromEntries(entries.map(({ name, peerUrls }) => [name, listOf(peerUrls).join()]));
}

await formCluster(["a", "b", "c"] as const, (name, command, n) => run(name, command.join(" "), n));

test("a member keeps its URL if another member is running at the new one", async () => {
  await hosts.b.kill();
  const mistaken = run("b", `join --initial-advertise-peer-urls ${peerUrl(2)}`, 1);

  await prints(mistaken, /another member is running there/);
  assert.deepEqual(await listedUrls(), { a: peerUrl(0), b: peerUrl(1), c: peerUrl(2) });
  assert.doesNotMatch(mistaken.output, /^ready /m);
});

test("two members exchange their addresses one after the other", async () => {
  await Promise.all([hosts.b.kill(), hosts.c.kill()]);
  const first = await ready(run("b", "join", 2));
  await prints(first, /member c is still listed with it/);

  const second = await ready(run("c", "join", 1));
  await Promise.all([first, second].map(moved));
  assert.deepEqual(await listedUrls(), { a: peerUrl(0), b: peerUrl(2), c: peerUrl(1) });
});

test("two members exchange their addresses at once, and then form a quorum", async () => {
  await Promise.all([hosts.b.kill(), hosts.c.kill()]);
  await Promise.all([run("b", "join", 1), run("c", "join", 2)].map(moved));

  await hosts.a.kill();
  assert.deepEqual(await listedUrls(), { a: peerUrl(0), b: peerUrl(1), c: peerUrl(2) });
});
