// The requests with which a backup reads the state of its cluster.
import assert from "node:assert/strict";
import { test } from "node:test";
import { Source } from "../../src/backup/source.ts";
import { appendToError, deadlineExceeded } from "../../src/client/callError.ts";
import { ScriptedCluster } from "./scriptedCluster.ts";
import { SteppedRuntime } from "./steppedRuntime.ts";

test("a read that times out fails with the cause that its connection has reported", async () => {
  const cluster = new ScriptedCluster();
  cluster.error = appendToError(deadlineExceeded(), "; the certificate has expired");
  const runtime = new SteppedRuntime();

  const head = new Source(cluster, runtime, runtime.wallMs).head();

  await assert.rejects(head, /the certificate has expired/);
});
