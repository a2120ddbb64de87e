// Lets the members of a `ProcessCluster` use different store engines.
import type { MemberOptions } from "../../../bench/harness/memberProcess.ts";
import type { StoreEngine } from "../../../src/storage/engineNames.ts";
import { engines } from "../../storage/lmdb/storeFixture.ts";

/** The members take these engines in turn, and log only warnings. */
export const onEngines =
  (inTurn: readonly StoreEngine[] = engines) =>
  (position: number): MemberOptions => ({
    flags: ["--log-level=warn", `--store-engine=${inTurn[position % inTurn.length] ?? "auto"}`],
  });
