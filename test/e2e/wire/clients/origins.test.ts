// Which web pages a member serves under default settings, on each of its routes.
import assert from "node:assert/strict";
import { once } from "node:events";
import { request } from "node:http";
import { after, test } from "node:test";
import { WebSocket } from "ws";
import { Cluster } from "../../../../src/cluster/cluster.ts";

const cluster = await Cluster.start({ members: 1, ui: "read", gatewayUrl: "http://gateway.test" });
after(() => cluster.close());
const [endpoint = ""] = cluster.endpoints;

type Headers = Record<string, string>;

async function servesRequest(method: string, path: string, headers: Headers): Promise<boolean> {
  const sent = request(`http://${endpoint}${path}`, { method, headers, agent: false });
  const [response] = await once(sent.end(method === "POST" ? '{"key":"aw=="}' : ""), "response");
  response.resume();

  assert.equal(response.headers["access-control-allow-origin"], undefined);
  assert.ok([200, 403].includes(response.statusCode), `status ${response.statusCode}`);
  return response.statusCode === 200;
}

/** A member either rejects the handshake, or closes the socket without a message. */
async function servesSocket(path: string, headers: Headers): Promise<boolean> {
  const socket = new WebSocket(`ws://${endpoint}${path}`, { headers });
  if (path === "/v3/watch") socket.on("open", () => socket.send('{"create_request":{}}'));

  const isServed = await new Promise<boolean>((resolve) => {
    socket.on("message", () => resolve(true));
    socket.on("error", () => resolve(false));
    socket.on("close", () => resolve(false));
  });
  socket.terminate();
  return isServed;
}

const sameOrigin = (host: string): Headers => ({ host, origin: `http://${host}` });

for (const [caller, headers, isServed] of [
  ["a program", {}, true],
  ["the member's own page", sameOrigin(endpoint), true],
  ["a page behind the cluster's gateway", sameOrigin("gateway.test"), true],
  ["a page of another site", { origin: "https://news.test" }, false],
  ["a page on another port", { origin: "http://127.0.0.1:1" }, false],
  ["a page whose name was rebound", sameOrigin("rebound.test"), false],
] as const) {
  test(`${caller} is ${isServed ? "served" : "rejected"} on every route`, async () => {
    assert.equal(await servesRequest("POST", "/v3/kv/put", headers), isServed);
    assert.equal(await servesRequest("OPTIONS", "/v3/kv/put", headers), isServed);
    assert.equal(await servesRequest("GET", "/metrics", headers), isServed);
    for (const path of ["/v3/watch", "/v1/ws", "/ui/ws"]) {
      assert.equal(await servesSocket(path, headers), isServed, path);
    }
  });
}
