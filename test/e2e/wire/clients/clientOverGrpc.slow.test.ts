// The typed client over gRPC: the same calls against Quorlet and against a real etcd.
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { createSecureServer, type ServerHttp2Stream } from "node:http2";
import type { AddressInfo } from "node:net";
import { test } from "node:test";
import { type EtcdError, StatusCode } from "../../../../src/base/errors.ts";
import { Client } from "../../../../src/client/client.ts";
import { connect } from "../../../../src/client/connect.ts";
import { dialGrpc } from "../../../../src/client/connection/grpcTransport.ts";
import { SocketChannel } from "../../../../src/client/connection/socketChannel.ts";
import { compare, op } from "../../../../src/client/kv/txn.ts";
import { CompactedError, type WatchEvent } from "../../../../src/client/watch/watchEvent.ts";
import { Cluster } from "../../../../src/cluster/cluster.ts";
import {
  CertificateFolder,
  hasOpenssl,
  type Issued,
  noOpensslReason,
} from "../../../support/certificates.ts";
import { Etcd, findEtcd, noEtcdReason } from "../../../support/servers/etcd.ts";
import { turnsUntil } from "../../../support/turns.ts";

interface Server extends AsyncDisposable {
  readonly endpoints: readonly string[];
}

const binary = findEtcd();
const servers = [
  { name: "Quorlet", skip: false, start: (): Promise<Server> => Cluster.start({ members: 1 }) },
  {
    name: "etcd",
    skip: binary === undefined && noEtcdReason,
    start: (): Promise<Server> => Etcd.start({ binary: binary ?? assert.fail("there is one") }),
  },
] as const;

const overGrpc = (endpoints: readonly string[]): Client =>
  new Client(
    new SocketChannel(
      endpoints.map((endpoint) => `http://${endpoint}`),
      dialGrpc,
    ),
  );

async function take(events: AsyncIterable<WatchEvent>, count: number): Promise<readonly string[]> {
  const output: string[] = [];
  for await (const { kind, pair } of events) {
    if (output.push(`${kind} ${pair.keyText()}=${pair.text()}`) === count) break;
  }
  return output;
}

for (const { name, skip, start } of servers) {
  test(`over gRPC, ${name} serves calls, watches, leases and locks`, { skip }, async () => {
    await using server = await start();
    const client = overGrpc(server.endpoints);
    const watch = client.watch({ prefix: "a/" });
    await watch.ready();

    const { header } = await client.put("a/1", "one");
    const large = new Uint8Array(1 << 20).fill(7);
    await client.put("large", large);
    assert.equal(Buffer.compare((await client.get("large"))?.value ?? new Uint8Array(), large), 0);

    const { succeeded } = await client
      .txn()
      .if(compare("a/1").modRevision("=", header.revision))
      .then(op.delete("a/1"), op.put("a/2", "two"))
      .commit();
    assert.ok(succeeded);
    assert.deepEqual(await take(watch, 3), ["put a/1=one", "delete a/1=", "put a/2=two"]);

    await assert.rejects(
      client.put("", "no key"),
      (error: EtcdError) =>
        error.code === StatusCode.invalidArgument &&
        error.message === "etcdserver: key is not provided",
    );

    const keys = Array.from({ length: 2_000 }, (_, i) => `many/${i}`);
    await Promise.all(keys.map((key) => client.put(key, "v".repeat(500))));
    assert.equal((await client.getAll({ prefix: "many/" })).pairs.length, keys.length);

    const lease = await client.lease({ ttl: 30 });
    await client.put("leased", "v", { lease: lease.id });
    await lease.revoke();
    await lease.revoke();
    assert.equal(await client.get("leased"), undefined);

    const first = await client.lock("job", { ttl: 30 });
    const second = client.lock("job", { ttl: 30 });
    await first.unlock();
    await (await second).unlock();

    assert.equal((await client.memberList()).members.length, 1);

    const { revision } = (await client.put("a/3", "three")).header;
    await client.compact(revision);
    await assert.rejects(client.watch("a/1", { from: 1 }).ready(), CompactedError);
    await assert.rejects(take(client.watch("a/1", { from: 1 }), 1), CompactedError);
    client.close();
  });

  test(`the client detects the protocol of ${name} from an address without a scheme`, {
    skip,
  }, async () => {
    await using server = await start();
    const [endpoint = ""] = server.endpoints;
    const port = endpoint.replace(/.*:/, "");

    for (const address of [server.endpoints, `localhost:${port}`, `http://${endpoint}`]) {
      const client = connect(address);
      await client.put("k", "v");
      assert.equal((await client.get("k"))?.text(), "v");
      client.close();
    }
  });
}

test("a stalled reader applies backpressure to its stream without blocking other calls", async () => {
  await using cluster = await Cluster.start({ members: 1 });
  const client = overGrpc(cluster.endpoints);
  const lazy = client.watch({ prefix: "slow/" }, { bufferBytesMax: 100_000 });
  await lazy.ready();

  const value = new Uint8Array(50_000);
  for (let i = 0; i < 200; i++) await client.put(`slow/${i}`, value);

  let count = 0;
  for await (const _ of lazy) {
    if (++count === 200) break;
  }
  assert.equal(count, 200);
  client.close();
});

test("a read and a watch over gRPC survive the kill of their member", async () => {
  await using cluster = await Cluster.start({ members: 3 });
  const client = overGrpc(cluster.endpoints);
  const watch = client.watch("k");
  await watch.ready();

  await client.put("k", "1");
  await cluster.member(0).kill();
  await turnsUntil(() => cluster.members.some(({ role }) => role === "leader"), "a leader");
  assert.equal((await client.get("k"))?.text(), "1");

  await cluster.member(0).restart();
  const writer = cluster.client();
  await writer.put("k", "2");
  assert.deepEqual(await take(watch, 2), ["put k=1", "put k=2"]);
  client.close();
});

test("a client with a certificate is accepted, and one without is rejected", {
  skip: !hasOpenssl() && noOpensslReason,
}, async () => {
  using folder = new CertificateFolder();
  const read = ({ cert, key }: Issued) => ({ cert: readFileSync(cert), key: readFileSync(key) });
  const ca = readFileSync(folder.ca.cert);
  const server = createSecureServer({
    ...read(folder.issue("server")),
    ca,
    requestCert: true,
    rejectUnauthorized: true,
  });
  server.on("stream", (stream: ServerHttp2Stream) => {
    stream.respond({ "content-type": "application/grpc" }, { waitForTrailers: true });
    stream.on("wantTrailers", () => stream.sendTrailers({ "grpc-status": "0" }));
    // An empty response to any request.
    stream.end(Buffer.alloc(5));
  });
  server.on("sessionError", () => {});
  server.on("unknownProtocol", (socket) => socket.destroy());
  await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve));
  const { port } = server.address() as AddressInfo;

  const known = connect(`127.0.0.1:${port}`, { tls: { ca, ...read(folder.issue("me")) } });
  await known.put("k", "v");
  known.close();

  for (const tls of [{ ca }, read(folder.issue("other"))]) {
    const outsider = connect(`127.0.0.1:${port}`, { tls });
    await assert.rejects(outsider.put("k", "v"), {
      reason: "unavailable",
      message: /certificate/,
    });
    outsider.close();
  }

  await new Promise((resolve) => server.close(resolve));
});

test("an invalid certificate is reported immediately", () => {
  assert.throws(
    () => connect("127.0.0.1:1", { tls: { cert: "no certificate" } }),
    /PEM|no start line/,
  );
});
