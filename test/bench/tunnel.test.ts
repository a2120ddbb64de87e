// The generator opens a tunnel for an endpoint that names one, as a credentials directory may.
import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { test } from "node:test";
import { GrpcConnection } from "../../bench/load/grpcConnection.ts";
import { httpRequest } from "../../bench/load/httpRequest.ts";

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
