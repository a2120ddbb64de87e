// A cluster of `init` whose membership, written by a release before 0.4.0, has a peer URL without
// TLS.
import assert from "node:assert/strict";
import { once } from "node:events";
import { type AddressInfo, createServer } from "node:net";
import { test } from "node:test";
import { freePorts } from "../../../bench/harness/ports.ts";
import { tempDir } from "../../../bench/harness/tempDir.ts";
import { MemberId } from "../../../src/base/brand.ts";
import { PkiDirectory } from "../../../src/pki/pkiDirectory.ts";
import { PeerNetwork } from "../../../src/server/host/peerNetwork.ts";
import { turnsUntil } from "../../support/turns.ts";

const pki = new PkiDirectory(tempDir());
await pki.createAuthorities();
const subject = { commonName: "member", hosts: ["127.0.0.1"], validMs: 3_600_000 };
await pki.renew(subject);

async function open(id: bigint) {
  const [port = 0] = await freePorts(1);
  const warnings: string[] = [];
  const warn = (message: string): void => void warnings.push(message);
  const network = new PeerNetwork({ debug() {}, info() {}, warn, error: warn });

  const url = `https://127.0.0.1:${port}`;
  const file = pki.file("peer.pem");
  await network.listen({
    listen: [{ host: "127.0.0.1", port, isTls: true }],
    urls: [url],
    tls: { certFile: file, keyFile: file, trustedCaFile: pki.file("peer-ca.crt") },
    enrollment: { directory: pki.path, subject, becomesVoter: false },
  });
  network.open({
    self: { clusterId: 1n, id: MemberId(id) },
    electionTicks: 10,
    peerStatus: () => "member",
    acceptsRelayed: () => true,
    members: () => "",
  });

  const follow = (peer: bigint, peerUrls: readonly string[]): void =>
    network.follow([
      { id: MemberId(peer), name: "", logId: 0, peerUrls, clientUrls: [], isLearner: false },
    ]);
  return { network, url, warnings, follow, [Symbol.dispose]: () => network.close() };
}

test("a URL without TLS is never dialled, and its member can still connect with TLS", async (t) => {
  let connections = 0;
  const plain = createServer((socket) => {
    connections++;
    socket.destroy();
  }).listen(0, "127.0.0.1");
  t.after(() => plain.close());
  await once(plain, "listening");
  const address = `127.0.0.1:${(plain.address() as AddressInfo).port}`;

  using one = await open(1n);
  using two = await open(2n);

  one.follow(2n, [`http://${address}`, `ws://${address}`]);
  two.follow(1n, [`http://${address}`, one.url]);
  await turnsUntil(() => one.network.link.connected(MemberId(2n)), "the members are connected");

  assert.equal(connections, 0);
  assert.ok(one.warnings.includes("ignoring a peer URL without TLS"));
});
