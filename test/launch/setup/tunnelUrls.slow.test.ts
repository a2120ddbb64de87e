// Members whose tunnels have wrong or outdated URLs.
import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { join } from "node:path";
import { type TestContext, test } from "node:test";
import type { Child } from "../../../bench/harness/child.ts";
import { formCluster } from "../../../bench/harness/formCluster.ts";
import { freePorts } from "../../../bench/harness/ports.ts";
import { tempDir } from "../../../bench/harness/tempDir.ts";
import {
  exportedVariables,
  fails,
  printedToken,
  ready,
  SetupHost,
  succeeds,
  timeoutMs,
} from "../../support/servers/setupHost.ts";
import { retryTransient } from "../../support/turns.ts";
import { WebSocketProxy } from "../../support/webSocketProxy.ts";

interface TestMember {
  readonly host: SetupHost;
  run(...args: readonly string[]): Child;
  /** Closes the previous tunnel. @returns the URL of the new one. */
  openTunnel(): Promise<string>;
}

async function createMember(context: TestContext, name: string): Promise<TestMember> {
  const host = new SetupHost();
  const [client, peer] = await freePorts(2);
  const flags = [`--name=${name}`, `--client-port=${client}`, `--peer-port=${peer}`];
  let proxy: WebSocketProxy | undefined;
  context.after(() => host.kill());
  context.after(() => proxy?.[Symbol.dispose]());

  return {
    host,
    run: (...args) => host.quorlet([...args, ...flags]),
    openTunnel: async () => {
      using _previous = proxy;
      proxy = await WebSocketProxy.start({ upstream: `127.0.0.1:${peer}` });
      return `tunnel+${proxy.url}`;
    },
  };
}

test("a wrong tunnel is reported, and direct endpoints precede it", async (t) => {
  let status = 404;
  const proxy = createServer((_, response) => response.writeHead(status).end());
  t.after(() => proxy.close());
  await once(proxy.listen(0, "127.0.0.1"), "listening");
  const url = `http://127.0.0.1:${(proxy.address() as AddressInfo).port}/mistyped`;
  const { host, run } = await createMember(t, "a");

  const member = await ready(run("init", `--tunnel=${url}`, "--advertise=127.0.0.1"));
  await member.line({ pattern: /mistyped does not lead to this member/, timeoutMs });
  await fails(host.quorlet(["doctor"]), /Problem: a is running, but its tunnel.*status\s+404/s);

  const output = await succeeds(
    host.quorlet(["credentials", "root", `--out=${join(tempDir(), "root")}`]),
  );
  assert.match(exportedVariables(output).ETCDCTL_ENDPOINTS ?? "", /^'?https:\S+,tunnel\+/);
  assert.match(member.output, /^ready ETCDCTL_ENDPOINTS=https:\S+,tunnel\+/m);

  const assertSkipped = async (): Promise<void> => {
    const doctor = host.quorlet(["doctor"]);
    await doctor.ended({ timeoutMs });
    assert.match(doctor.output, /^Skipped: the tunnel of a/m);
    assert.doesNotMatch(doctor.output, /Problem: a is running/);
  };

  // A rate limit says nothing about the route.
  status = 429;
  await assertSkipped();

  // The host may be unable to reach its own public name.
  proxy.close().closeAllConnections();
  await assertSkipped();
});

test("an invalid --server prevents a join, but not a restart", async (t) => {
  const a = await createMember(t, "a");
  const b = await createMember(t, "b");
  const flags = ["--advertise=127.0.0.1", "--server=:2380"];

  const first = await ready(a.run("init", "--advertise=127.0.0.1"));
  await fails(b.run("join", printedToken(first), ...flags), /a list of HOST:PORT/);
  await first.stop();

  const restarted = await ready(a.run("join", ...flags));
  await restarted.line({ pattern: /ignoring --server ":2380"/, timeoutMs });
});

test("one address in --server suffices when all tunnels get new URLs", async (t) => {
  const a = await createMember(t, "a");
  const others = [await createMember(t, "b"), await createMember(t, "c")];
  const urls = new Map<TestMember, string>();
  const start = async (member: TestMember, ...args: readonly string[]): Promise<Child> =>
    ready(member.run(...args, `--tunnel=${urls.get(member)}`));
  const openTunnels = async (): Promise<void> => {
    for (const member of [a, ...others]) urls.set(member, await member.openTunnel());
  };

  await openTunnels();
  const { members } = await formCluster([a, ...others], (one, command) => start(one, ...command));
  await Promise.all(members.map((child) => child.kill9()));

  await openTunnels();
  const server = `--server=${urls.get(a)}`;
  await Promise.all([start(a, "init"), ...others.map((one) => start(one, "join", server))]);
  await retryTransient(async () => {
    const list = await succeeds(a.host.quorlet(["member", "list"]));
    for (const url of urls.values()) assert.ok(list.includes(`${url}, ${url}`), list);
  }, "the member list has the new URLs");
});

test("--server leads a member that was away to a peer that has joined meanwhile", async (t) => {
  const a = await createMember(t, "a");
  const b = await createMember(t, "b");
  const replica = await createMember(t, "replica");
  const [closedPort] = await freePorts(1);
  const behindNat = [
    "--read-replica",
    "--advertise=127.0.0.1",
    `--initial-advertise-peer-urls=https://127.0.0.1:${closedPort}`,
  ];

  const token = printedToken(await ready(a.run("init", `--tunnel=${await a.openTunnel()}`)));
  await (await ready(replica.run("join", token, ...behindNat))).stop();
  const url = await b.openTunnel();
  await ready(b.run("join", token, `--tunnel=${url}`));
  await succeeds(a.host.quorlet(["leave"]));

  await ready(replica.run("join", `--server=${url}`, ...behindNat));
  assert.match(await succeeds(replica.host.quorlet(["member", "list"])), /started, b,/);
});
