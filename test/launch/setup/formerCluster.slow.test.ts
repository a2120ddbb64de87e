// The old hosts of a cluster of `init` and `join` return after a restore on its first host.
import assert from "node:assert/strict";
import { rmSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { formCluster } from "../../../bench/harness/formCluster.ts";
import { freePorts } from "../../../bench/harness/ports.ts";
import { tempDir } from "../../../bench/harness/tempDir.ts";
import { ownCtl } from "../../cli/testEnvironment.ts";
import { noLoopbackReason, skipFileFor } from "../../support/needs.ts";
import { ready, SetupHost } from "../../support/servers/setupHost.ts";
import { retryTransient } from "../../support/turns.ts";

await skipFileFor(await noLoopbackReason());

const [client, peer] = await freePorts(2);
const at = (n: number): readonly string[] => [
  `--advertise=127.0.0.9${n}`,
  `--name=m${n}`,
  `--client-port=${client}`,
  `--peer-port=${peer}`,
];

const expect = ({ dataDir }: SetupHost, line: string, output: RegExp): Promise<void> =>
  retryTransient(async () => {
    const args = [...line.split(" "), `--data-dir=${dataDir}`];
    const { stdout, stderr } = await ownCtl({ tool: "quorlet", args });
    assert.match((stdout + stderr).replace(/\s+/g, " "), output);
  }, line);

test("both clusters keep serving, and report the conflict while both have a leader", async (t) => {
  const a = new SetupHost();
  const b = new SetupHost();
  const c = new SetupHost();
  t.after(() => Promise.all([a, b, c].map((host) => host.kill())));
  const file = join(tempDir(), "state.db");
  await formCluster([a, b, c], (host, command, n) => host.quorlet([...command, ...at(n + 1)]));
  await expect(a, `snapshot save ${file}`, /saved/i);
  await Promise.all([a, b, c].map((host) => host.kill()));

  rmSync(join(a.dataDir, "member"), { recursive: true });
  await expect(a, `snapshot restore ${file}`, /restored/);
  await ready(a.quorlet(["init", ...at(1)]));
  await Promise.all([ready(b.quorlet(["serve"])), ready(c.quorlet(["serve"]))]);

  for (const host of [a, b]) {
    await expect(host, "doctor", /with m1 \([^)]*a restore[^)]*\) at https:\/\/127.0.0.91:/);
    await expect(host, "doctor", /with m2, m3 \([^)]*\) at \S+127.0.0.92:\d+, \S+127.0.0.93:/);
    await expect(host, "put order paid", /OK/);
  }

  // The old side still lists m1, so the advice must not go by its member list.
  await expect(b, "doctor", /2 different clusters.*may name hosts of both clusters/);

  await c.kill();
  await expect(a, "doctor", /^(?!.*Different histories).*The cluster was recovered/);
});
