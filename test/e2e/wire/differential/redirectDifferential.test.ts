// The requests that the JSON gateway redirects or rejects before any call, beside a real etcd.
import assert from "node:assert/strict";
import { test } from "node:test";
import { GatewayClient, type GatewayRequest } from "../../../support/clients/gatewayClient.ts";
import { Etcd, findEtcd, noEtcdReason } from "../../../support/servers/etcd.ts";
import { Server } from "../../../support/servers/server.ts";

const binary = findEtcd();
const skip = binary === undefined ? noEtcdReason : false;

test("redirects are etcd's, but pages of other origins are rejected", { skip }, async (t) => {
  assert.ok(binary);
  const running = await Promise.all([Etcd.start({ binary }), Server.start({ members: 1 })]);
  const clients = running.map(({ endpoints }) => new GatewayClient(endpoints[0] ?? ""));
  t.after(async () => {
    for (const client of clients) client.close();
    await Promise.all(running.map((cluster) => cluster.stop()));
  });
  const sendToBoth = (request: GatewayRequest): Promise<object[]> =>
    Promise.all(
      clients.map(async (client) => {
        const { status, headers, text } = await client.request(request);
        return status === 307 ? { status, location: headers.location, text } : { status };
      }),
    );

  for (const request of [
    { method: "POST", path: "//v3/kv/txn", body: "{}" },
    { method: "POST", path: "/v3//kv/range?limit=1", body: "{}" },
    { method: "POST", path: "/v3", body: "{}" },
    { method: "GET", path: "//health" },
  ]) {
    const [wanted, got] = await sendToBoth(request);
    assert.ok(wanted && "location" in wanted, request.path);
    assert.deepEqual(got, wanted, request.path);
  }

  // An intended difference: etcd lets any web page read and write keys.
  const headers = { origin: "https://page.test" };
  const fromPage = { method: "POST", path: "/v3/kv/range", body: '{"key":"YQ=="}', headers };
  assert.deepEqual(await sendToBoth(fromPage), [{ status: 200 }, { status: 403 }]);
});
