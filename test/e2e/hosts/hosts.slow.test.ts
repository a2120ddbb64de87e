// Clusters on several hosts: network namespaces where permitted, otherwise loopback addresses with
// proxies between them. QUORLET_SEED selects the faults, QUORLET_HOSTS_BLOWS sets their number, and
// QUORLET_HOSTS=loopback skips the namespaces.

import { suite, test } from "node:test";
import { noLoopbackReason } from "../../support/needs.ts";
import { Lab, noLabReason } from "./lab.ts";
import { LoopbackLab } from "./loopbackLab.ts";
import { runFullLifecycle, runNetworkFaults } from "./scenario.ts";

const seed = Number(process.env.QUORLET_SEED ?? 1);
const faultCount = Number(process.env.QUORLET_HOSTS_BLOWS ?? 8);
const isLoopbackWanted = process.env.QUORLET_HOSTS === "loopback";
const noLab = isLoopbackWanted ? "QUORLET_HOSTS says loopback" : noLabReason();
const noLoopback = await noLoopbackReason();

suite("hosts in separate network namespaces", { skip: noLab }, () => {
  test(`the cluster violates no invariant under faults (seed ${seed})`, async (t) => {
    await using site = await Lab.start(5);
    await runFullLifecycle({ site, seed, faultCount, note: (what) => t.diagnostic(what) });
  });
});

suite("hosts on separate loopback addresses", { skip: noLoopback }, () => {
  const isAll = noLab !== false;
  const scope = isAll ? "over its full lifecycle" : "under network faults";
  test(`the cluster violates no invariant ${scope} (seed ${seed})`, async (t) => {
    await using site = await LoopbackLab.start(isAll ? 5 : 3);
    const note = (what: string): void => t.diagnostic(what);
    if (isAll) await runFullLifecycle({ site, seed, faultCount, note });
    else await runNetworkFaults({ site, seed, note });
  });
});
