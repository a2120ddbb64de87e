// Which handshakes count as contact between a recovered cluster of `init` and its former one.
import assert from "node:assert/strict";
import { test } from "node:test";
import { MemberId } from "../../../src/base/brand.ts";
import type { Statement } from "../../../src/member/agreement/handshakes.ts";
import { FormerCluster } from "../../../src/server/peers/formerCluster.ts";
import { handshakeHeaders, type PeerIdentity } from "../../../src/server/peers/handshake.ts";

interface TestMember extends PeerIdentity {
  readonly contacts: Statement[];
}

const running = [{ name: "a & b", url: "tunnel+https://example.org:443/a" }];

function createMember(clusterId: bigint, origin: "empty" | "restore", isDrill = false): TestMember {
  const contacts: Statement[] = [];
  const statement: Statement = {
    standing: "established",
    origin,
    isUnused: false,
    hasLeader: true,
    historyIds: ["00000000000000a1"],
    knownLogId: 0,
    knowsEtcdLog: false,
    description: { members: "a & b", running, origin, revision: 7 },
  };
  const formerCluster = new FormerCluster({ isDrill, onContact: (_, one) => contacts.push(one) });
  return { clusterId, id: MemberId(1n), statementFor: () => statement, formerCluster, contacts };
}

function exchange(dialler: TestMember, acceptor: TestMember): void {
  acceptor.formerCluster?.onHandshake(acceptor, handshakeHeaders(dialler, acceptor.id));
  dialler.formerCluster?.onHandshake(dialler, handshakeHeaders(acceptor, dialler.id));
}

test("a recovered cluster and its former one learn where the other side runs", () => {
  const former = createMember(1n, "empty");
  const recovered = createMember(2n, "restore");

  exchange(former, recovered);

  assert.deepEqual(former.contacts[0]?.description?.running, running);
  assert.deepEqual(recovered.contacts[0]?.description?.running, running);
});

test("a drill, a cluster that no restore relates, and the same cluster are ignored", () => {
  const others = [
    createMember(2n, "restore", true),
    createMember(2n, "empty"),
    createMember(1n, "restore"),
  ];

  for (const other of others) {
    const original = createMember(1n, "empty");
    exchange(original, other);
    exchange(other, original);
    assert.deepEqual([...original.contacts, ...other.contacts], []);
  }
});

test("a member that has joined a drill is ignored too", () => {
  const original = createMember(1n, "empty");
  const joined = createMember(2n, "restore");

  exchange(joined, createMember(2n, "restore", true));
  exchange(original, joined);

  assert.deepEqual([...original.contacts, ...joined.contacts], []);
});
