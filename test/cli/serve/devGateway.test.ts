// The gateway of `quorlet dev`.
import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { once } from "node:events";
import { test } from "node:test";
import { promisify } from "node:util";
import { WebSocket } from "ws";
import { devConfig } from "../../../src/cli/serve/dev.ts";
import { startDev } from "../../../src/cli/serve/devCluster.ts";
import { serverEntry } from "../../support/paths.ts";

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

test("a command finds the gateway in QUORLET_GATEWAY", async () => {
  const script = `fetch("http://" + process.env.QUORLET_GATEWAY + "/version")
    .then((response) => console.log(response.status))`;
  const line = ["dev", "--members=1", "--gateway=0", "--", process.execPath, "-e", script];

  const { stdout } = await promisify(execFile)(process.execPath, [serverEntry, ...line]);

  assert.equal(stdout, "200\n");
});
