// The gateway of `quorlet dev`.
import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { once } from "node:events";
import { type AddressInfo, connect, createServer } from "node:net";
import { test } from "node:test";
import { promisify } from "node:util";
import { WebSocket } from "ws";
import { devConfig } from "../../../src/launch/dev/dev.ts";
import { startDev } from "../../../src/launch/dev/devCluster.ts";
import { bindDevGateway } from "../../../src/launch/dev/devGateway.ts";
import { serverEntry } from "../../support/paths.ts";
import { retryTransient } from "../../support/turns.ts";

test("the gateway may take a member's default port, but not one that the user has chosen", () => {
  assert.deepEqual(devConfig(["--gateway=2379"]).clientPorts, [12379, 22379, 32379]);
  assert.deepEqual(devConfig(["--gateway=23790"]).clientPorts, [2379, 22379, 32379]);
  assert.throws(() => devConfig(["--gateway=1", "--client-ports=1,2,3"]), /not in --client-ports/);
  assert.throws(() => devConfig(["--gateway="]), /must not be empty/);
  assert.throws(() => devConfig(["--gateway=host:1"]), /whole number/);
});

test("members admit the dashboard's page from the gateway, but not from other ports", async (t) => {
  const flags = ["--memory", "--members=1", "--client-ports=0", "--gateway=0"];
  const { scenario, warnings: _, ...config } = devConfig(flags);
  const stop = new AbortController();
  const options = { ...config, reuseThreads: true, signal: stop.signal };
  const { cluster, gateway } = await startDev(options, scenario, () => {});
  t.after(async () => {
    stop.abort();
    await cluster.close();
  });
  const openFrom = async (origin: string): Promise<void> => {
    const socket = new WebSocket(`ws://${cluster.endpoints[0]}/ui/ws`, { origin });
    await once(socket, "open");
    socket.terminate();
  };

  const page = await fetch(`http://${gateway}/ui/`);

  assert.equal(page.status, 200);
  await openFrom(`http://${gateway}`);
  await assert.rejects(openFrom("http://127.0.0.1:1"), /403/);
});

test("closing the gateway ends its connections, which would keep the process running", async (t) => {
  // This server closes the observer's connection, and echoes a client's greeting.
  const member = createServer((socket) => {
    socket.on("error", () => {});
    socket.once("data", (data) => (`${data}` === "hello" ? socket.write(data) : socket.destroy()));
  });
  t.after(() => member.close());
  await once(member.listen(0, "127.0.0.1"), "listening");

  const gateway = await bindDevGateway({ host: "127.0.0.1", port: 0 }, () => {});
  t.after(gateway.close);
  await gateway.follow([`127.0.0.1:${(member.address() as AddressInfo).port}`]);

  const client = connect(Number(gateway.endpoint.split(":")[1]), "127.0.0.1");
  t.after(() => client.destroy());
  client.write("hello");
  await once(client, "data");

  gateway.close();

  await retryTransient(() => assert.ok(client.closed), "the connection ends");
});

test("a command finds the gateway in QUORLET_GATEWAY", async () => {
  const script = `fetch("http://" + process.env.QUORLET_GATEWAY + "/version")
    .then((response) => console.log(response.status))`;
  const line = ["dev", "--members=1", "--gateway=0", "--", process.execPath, "-e", script];

  const { stdout } = await promisify(execFile)(process.execPath, [serverEntry, ...line]);

  assert.equal(stdout, "200\n");
});
