// The command ui: who may use its port, and what it forwards to a cluster with mutual TLS.
import assert from "node:assert/strict";
import { once } from "node:events";
import { get } from "node:http";
import { after, type TestContext, test } from "node:test";
import { WebSocket } from "ws";
import { Client } from "../../src/client/client.ts";
import { inspect } from "../../src/ui/live/inspect.ts";
import { pageChannel, sampleOf } from "../server/inspect/pageCalls.ts";
import { startMutualTls } from "../support/servers/mutualTls.ts";
import { launch, skip, Tab } from "../ui/browser.ts";
import { ownCtl } from "./testEnvironment.ts";

const { cluster, variablesOf } = await startMutualTls({ members: 3 });
after(() => cluster.close());
const alice = { ...variablesOf("alice"), ETCDCTL_ENDPOINTS: `${cluster.endpoints[0]}` };

async function serve(t: TestContext, ...flags: string[]): Promise<URL> {
  const stop = new AbortController();
  return await new Promise((resolve, reject) => {
    const ended = ownCtl({
      tool: "quorlet",
      args: ["ui", ...flags],
      environment: alice,
      interrupted: stop.signal,
      onWrite: (output) => resolve(new URL(`${output}`)),
    });
    void ended.then(({ stderr }) => reject(new Error(stderr)));
    t.after(async () => {
      stop.abort();
      assert.equal((await ended).code, 0);
    });
  });
}

const channelTo = ({ host, pathname }: URL, path = "ws"): ReturnType<typeof pageChannel> =>
  pageChannel({ endpoints: [host] }, { path: pathname + path });

test("files and WebSockets require the token, a loopback host name and the page's origin", async (t) => {
  const url = await serve(t);
  const rebound = `other.example:${url.port}`;

  const rows: readonly { path: string; headers: Record<string, string>; isAllowed: boolean }[] = [
    { path: url.pathname, headers: { origin: url.origin }, isAllowed: true },
    {
      path: url.pathname,
      headers: { host: "localhost:9", origin: "http://localhost:9" },
      isAllowed: true,
    },
    { path: "/", headers: {}, isAllowed: false },
    { path: `/${"0".repeat(48)}/`, headers: {}, isAllowed: false },
    {
      path: url.pathname,
      headers: { host: rebound, origin: `http://${rebound}` },
      isAllowed: false,
    },
    { path: url.pathname, headers: { origin: "http://127.0.0.1:1" }, isAllowed: false },
    { path: url.pathname, headers: { origin: "null" }, isAllowed: false },
  ];

  for (const { path, headers, isAllowed } of rows) {
    const [response] = await once(get(url.origin + path, { headers, agent: false }), "response");
    assert.equal(response.resume().statusCode, isAllowed ? 200 : 403, JSON.stringify(headers));

    const socket = new WebSocket(`ws://${url.host}${path}ws`, { headers });
    assert.match(await once(socket, "open").then(() => "open", String), isAllowed ? /open/ : /403/);
    socket.terminate();
  }
});

test("calls run as the command's user, and writes require --write", async (t) => {
  using writable = channelTo(await serve(t, "--write"));
  assert.equal((await inspect(writable, "Hello", {})).mayWrite, true);

  const client = new Client(writable);
  const { header } = await client.put("app/a", "1");
  for await (const event of client.watch("app/a", { from: header.revision })) {
    assert.equal(event.kind, "put");
    break;
  }
  await assert.rejects(client.put("other", "1"), /permission denied/);

  using readOnly = channelTo(await serve(t, "--user=root:secret"));
  await inspect(readOnly, "Hello", {});
  assert.equal((await sampleOf(readOnly)).isRoot, true);
  assert.equal((await new Client(readOnly).get("app/a"))?.text(), "1");
  await assert.rejects(new Client(readOnly).put("app/a", "2"), /quorlet ui --write/);
  await assert.rejects(new Client(readOnly).create("app/b", "2"), /quorlet ui --write/);
  assert.equal((await new Client(readOnly).queue("app/mail").counts()).waiting, 0);
});

test("a member without --ui write rejects faults from quorlet ui --write", async (t) => {
  using channel = channelTo(await serve(t, "--write", "--user=root:secret"));
  assert.equal((await inspect(channel, "Hello", {})).hasFaults, false);
  await assert.rejects(inspect(channel, "Order", { kind: "add" }), /read-only/);
});

test("wrong credentials and a port in use are reported in the terminal", async (t) => {
  const { port } = await serve(t);

  for (const [flag, expected] of [
    ["--user=root:wrong", /authentication failed/],
    [`--port=${port}`, /EADDRINUSE/],
  ] as const) {
    const result = await ownCtl({ tool: "quorlet", args: ["ui", flag], environment: alice });
    assert.match(result.stderr, expected);
    assert.equal(result.code, 1);
    assert.equal(result.stdout, "");
  }
});

test("the page shows all members, a full and a hung disk, and failures of the endpoints", {
  skip,
}, async (t) => {
  await using browser = await launch();
  await using tab = await Tab.open(browser, (await serve(t, "--write")).href);
  await tab.waitForText(/is leader in term/);
  await tab.card("Storage").getByText("no limit").nth(2).waitFor();

  cluster.faults.fillDisk("m3");
  await cluster.faults.applied();
  const environment = { ...alice, ETCDCTL_COMMAND_TIMEOUT: "1s" };
  await ownCtl({ args: ["put", "app/b", "1"], environment });
  await tab.waitForText("m3 has a full disk.");

  cluster.faults.heal();
  await tab.waitForText("m3 can write again");

  cluster.faults.hangDisk("m2");
  await cluster.faults.applied();
  await ownCtl({ args: ["put", "app/b", "2"], environment });
  await tab.waitForText("m2 has a disk that does not complete writes.");
  await tab.waitForText("not responding", "Storage");

  cluster.faults.heal();
  await cluster.members[0]?.kill();
  await tab.waitForText("2 of 3 up");

  await tab.page.reload();
  await tab.waitForText(/m[23] is leader in term/);

  await cluster.close();
  await tab.page
    .getByRole("alert")
    .getByText(/no response from/)
    .waitFor();
});
