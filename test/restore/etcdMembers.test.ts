// The members that follow from etcd's snapshot, database and log.
import assert from "node:assert/strict";
import { test } from "node:test";
import { MemberId } from "../../src/base/brand.ts";
import { Writer } from "../../src/protocol/proto/writer.ts";
import { parseEtcdMember, publicationIn } from "../../src/restore/etcdAttributes.ts";
import { EtcdMembers } from "../../src/restore/etcdMembers.ts";
import type { MemberAttributes } from "../../src/state/apply/memberRecord.ts";

const addVoter = 0;
const remove = 1;
const update = 2;
const addLearner = 3;

const json = (peerURLs?: readonly string[]): Buffer => Buffer.from(JSON.stringify({ peerURLs }));

const described = (id: number, url = `${id}`): MemberAttributes =>
  parseEtcdMember(MemberId(BigInt(id)), json([url]));

/**
 * The snapshot has the voters 1 and 2. The database lists these members, each with its ID as its
 * URL.
 */
function membersWith(
  stored: readonly number[],
  members: readonly MemberAttributes[] = [],
): EtcdMembers {
  const rows = stored.map((id) => ({ key: Buffer.from(`${id}`), value: json([`${id}`]) }));
  return new EtcdMembers(
    { rows: (bucket) => (bucket === "members" ? rows : []) },
    { index: 2, voters: [1n, 2n].map(MemberId), learners: [], members },
  );
}

function change(type: number, id: number, peerUrls?: readonly string[]): Uint8Array {
  const writer = new Writer();
  writer.bytes(0x22, json(peerUrls));
  writer.integer(0x18, id);
  writer.integer(0x10, type);
  return writer.finish();
}

const textOf = ({ present, learners }: EtcdMembers): string =>
  present
    .map(({ id, peerUrls }) => `${id}=${peerUrls}${learners.has(id) ? " (learner)" : ""}`)
    .join("; ");

test("the log decides who is a member, and the database which changes etcd has accepted", () => {
  const members = membersWith([1, 2, 3, 4, 9]);

  for (const stored of [
    change(addLearner, 3, ["3"]),
    change(addVoter, 3),
    change(addLearner, 4, ["4"]),
    change(addLearner, 5, ["5"]),
    change(remove, 2),
  ]) {
    assert.ok(members.apply(stored, { isStored: true }));
  }

  assert.equal(textOf(members), "1=1; 3=3; 4=4 (learner)");
  assert.deepEqual(members.removed, [2n]);
});

test("changes that the database lacks are validated as in etcd", () => {
  const members = membersWith([1, 2]);

  for (const missing of [
    change(addVoter, 3, ["1"]),
    change(update, 1, ["1", "more"]),
    change(update, 2, ["more"]),
    change(addVoter, 7),
    change(addLearner, 4, ["4"]),
  ]) {
    assert.ok(members.apply(missing, { isStored: false }));
  }

  assert.equal(textOf(members), "1=1,more; 2=2; 4=4 (learner)");
  assert.equal(members.apply(change(addLearner, 5, ["5"]), { isStored: false }), false);
});

test("the snapshot and the log take precedence over the rows of the database", () => {
  const members = membersWith([1, 2, 3], [described(1, "moved"), described(2)]);

  for (const stored of [
    change(addLearner, 3, ["3"]),
    change(update, 3, ["1"]),
    change(addVoter, 3),
    // This member is added and removed, and its URL is in use only meanwhile.
    change(addVoter, 4, ["4"]),
    change(update, 1, ["4"]),
    change(remove, 4),
    change(update, 2, ["4"]),
  ]) {
    assert.ok(members.apply(stored, { isStored: true }));
  }

  assert.equal(textOf(members), "1=moved; 2=4; 3=1");
});

test("a member publishes its name and client URLs in a request of either version", () => {
  const message = (...fields: readonly (readonly [number, string | Uint8Array])[]): Buffer => {
    const writer = new Writer();
    for (const [field, value] of fields.toReversed()) {
      writer.bytes((field << 3) | 2, Buffer.from(value));
    }
    return Buffer.from(writer.finish());
  };
  const value = JSON.stringify({ name: "one", clientURLs: ["a", "b"] });
  const attributes = message([2, message([1, "two"], [2, "c"], [2, "d"])]);
  const members = membersWith([1, 2]);

  for (const request of [
    message([2, "PUT"], [3, "/0/members/1/attributes"], [4, value]),
    // Field 1301, which begins with the member ID 2.
    Buffer.concat([Buffer.of(0xaa, 0x51, attributes.length + 2, 0x08, 2), attributes]),
  ]) {
    const publication = publicationIn(request);
    assert.ok(publication);
    members.publish(publication);
  }

  const texts = members.present.map(({ name, clientUrls }) => `${name} ${clientUrls}`);
  assert.deepEqual(texts, ["one a,b", "two c,d"]);
  assert.equal(publicationIn(message([2, "PUT"], [3, "/0/version"], [4, "3.5.0"])), undefined);
});

test("a member of the snapshot that the database lacks is reported", () => {
  assert.throws(() => membersWith([1]).present, /lacks the member 2/);
});
