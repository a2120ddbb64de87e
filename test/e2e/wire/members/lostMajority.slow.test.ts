// Two of three members are gone: the third one says that it is alive, not ready, and why, without a
// wait.
import assert from "node:assert/strict";
import { test } from "node:test";
import { connect } from "../../../../src/client/connect.ts";
import { Cluster } from "../../../../src/cluster/cluster.ts";

test("a member without quorum is live but not ready, and is ready again when quorum returns", async () => {
  await using cluster = await Cluster.start({ members: 3 });
  const [first, ...others] = cluster.members;
  assert.ok(first);
  const get = async (path: string): Promise<string> => {
    const response = await fetch(`http://${first.endpoint}${path}`);
    return `${response.status} ${await response.text()}`;
  };
  const client = connect(`http://${first.endpoint}`);
  await client.put("k", "v");
  assert.match(await get("/readyz"), /^200 /);

  await Promise.all(others.map((member) => member.kill()));
  // Until the member has detected the loss, the probe fails with its own timeout.
  let readiness = await get("/readyz");
  while (/^503 .*request timed out/s.test(readiness)) readiness = await get("/readyz");
  assert.match(readiness, /^503 .*\[-\]linearizable_read failed: etcdserver: no leader/s);
  assert.match(await get("/livez"), /^200 /);
  assert.equal((await client.get("k", { serializable: true }))?.text(), "v");

  await Promise.all(others.map((member) => member.restart()));
  while (!/^200 /.test(await get("/readyz")));
  client.close();
});
