// The effect of dashboard actions on a data directory.
import assert from "node:assert/strict";
import { test } from "node:test";
import { tempDir } from "../../../bench/harness/tempDir.ts";
import { Cluster } from "../../../src/cluster/cluster.ts";
import { inspect } from "../../../src/ui/live/inspect.ts";
import { pageChannel } from "./pageCalls.ts";

test("a data directory restarts with the membership that was set in the dashboard", async () => {
  const dataDir = tempDir();
  {
    await using cluster = await Cluster.start({
      members: 1,
      dataDir,
      ui: "write",
      changePolicy: { strict: false },
    });
    await cluster.client().put("kept", "1");

    using page = pageChannel(cluster);
    await inspect(page, "Order", { kind: "add" });
    await inspect(page, "Order", { kind: "add" });
    // The member that goes is the one that the cluster asks first.
    using other = pageChannel({ endpoints: cluster.endpoints.slice(1) });
    await inspect(other, "Order", { kind: "remove", member: cluster.member(0).id.toString(16) });
  }

  await using again = await Cluster.start({ dataDir });
  assert.deepEqual(
    again.members.map(({ name }) => name),
    ["m2", "m3"],
  );
  assert.equal((await again.client().get("kept"))?.text(), "1");
});
