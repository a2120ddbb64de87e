// The mesh: every two members get the two ends of one channel, again after a restart.
import assert from "node:assert/strict";
import { test } from "node:test";
import { MemberId } from "../../src/base/brand.ts";
import { Mesh, type MeshMember } from "../../src/cluster/mesh.ts";
import { PortLink } from "../../src/server/peers/port.ts";
import { turnsUntil } from "../support/turns.ts";

const ids = [1n, 2n, 3n].map(MemberId);

test("every member can reach every other member, including restarted ones", async (t) => {
  const links = new Map(ids.map((id) => [id, new PortLink()]));
  t.after(() => {
    for (const link of links.values()) link.close();
  });

  const received: string[] = [];
  const listen = (id: MemberId): void => {
    const link = links.get(id) ?? new PortLink();
    link.onFrame = (from) => received.push(`${from}>${id}`);
  };
  const memberOf = (id: MemberId): MeshMember => ({
    id,
    peerAddress: undefined,
    post(message) {
      assert.ok(message.kind === "peer");
      links.get(id)?.attach(MemberId(message.peer), message.port);
    },
  });
  const mesh = new Mesh("port");

  const everyone = ["1>2", "1>3", "2>1", "2>3", "3>1", "3>2"];
  const talk = async (): Promise<void> => {
    received.length = 0;
    for (const from of ids) {
      for (const to of ids) links.get(from)?.send(to, Uint8Array.of(1));
    }
    await turnsUntil(() => received.length === 6, "all are heard");
    assert.deepEqual(received.toSorted(), everyone);
  };

  ids.forEach(listen);
  for (const id of ids) mesh.connect(memberOf(id));
  await talk();

  const second = MemberId(2n);
  links.get(second)?.close();
  mesh.remove(second);
  await turnsUntil(() => links.get(MemberId(1n))?.connected(second) === false, "the loss is seen");

  links.set(second, new PortLink());
  listen(second);
  mesh.connect(memberOf(second));
  await talk();
});
