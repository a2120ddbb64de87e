// The generator opens the tunnel that an endpoint names, and uses the outgoing proxy.
import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { test } from "node:test";
import { Command } from "commander";
import { GrpcConnection } from "../../bench/load/grpcConnection.ts";
import { httpRequest } from "../../bench/load/httpRequest.ts";
import type { ConnectionSettings } from "../../bench/options.ts";
import {
  existingClusterFlags,
  redactedCommand,
  resolveConnection,
} from "../../bench/targets/connectionFlags.ts";

test("gRPC and HTTP requests ask the proxy for a tunnel to the client port", async (t) => {
  const requests: string[] = [];
  const proxy = createServer(({ url, headers }, response) => {
    requests.push(`${url} ${headers["sec-websocket-protocol"]}`);
    response.writeHead(502).end();
  }).listen(0, "127.0.0.1");
  t.after(() => proxy.close().closeAllConnections());
  await once(proxy, "listening");
  const endpoint = `tunnel+http://127.0.0.1:${(proxy.address() as AddressInfo).port}/q`;

  await assert.rejects(GrpcConnection.open(endpoint), /HTTP status 502/);
  const [error] = await once(httpRequest(endpoint, {}, { path: "/metrics" }).end(), "error");
  assert.match(`${error}`, /HTTP status 502/);

  assert.deepEqual(requests, ["/q quorlet-client", "/q quorlet-client"]);
});

test("connections use --http-proxy, and results omit its password", async (t) => {
  const targets = new Set<string | undefined>();
  const proxy = createServer().listen(0, "127.0.0.1");
  proxy.on("connect", ({ url }, socket) => {
    targets.add(url);
    socket.end("HTTP/1.1 403 Forbidden\r\n\r\n");
  });
  t.after(() => proxy.close().closeAllConnections());
  await once(proxy, "listening");
  const endpoint = `127.0.0.1:${(proxy.address() as AddressInfo).port}`;
  const url = `http://user:secret@${endpoint}`;

  const command = new Command();
  for (const flag of existingClusterFlags()) command.addOption(flag);
  command.parse(["--endpoints", endpoint, "--http-proxy", url], { from: "user" });
  await resolveConnection(command);
  const { access }: ConnectionSettings = command.getOptionValue("connection");

  await assert.rejects(GrpcConnection.open(endpoint, access), /through the proxy/);
  const [error] = await once(httpRequest(endpoint, access, { path: "/metrics" }).end(), "error");
  assert.match(`${error}`, /through the proxy/);
  assert.deepEqual([...targets], [endpoint]);

  assert.equal(
    redactedCommand(["--http-proxy", url, `--http-proxy=${url}`, "--http-proxy=env"]),
    `quorlet bench --http-proxy http://***@${endpoint} --http-proxy=http://***@${endpoint} --http-proxy=env`,
  );
});
