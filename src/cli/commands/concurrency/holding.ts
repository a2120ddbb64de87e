// The common part of lock and elect: a key that is held until the command is stopped or loses it.

import { Failure } from "../../../admin/failure.ts";
import { within } from "../../../client/connection/retry.ts";
import { parsed } from "../../../client/kv/results.ts";
import { decodeRangeResponse } from "../../../protocol/proto/decodeResponses.ts";
import { encode } from "../../../protocol/proto/message.ts";
import type { Call } from "../../command.ts";
import { rangeReport } from "../../output/keyValues.ts";

/** Prints the key in the format of `get`. */
export async function showHeld(
  call: Pick<Call, "cluster" | "globals" | "print">,
  key: Uint8Array,
): Promise<void> {
  const cluster = await call.cluster();
  const message = encode("etcdserverpb.RangeRequest", { key });
  const bytes = await cluster.call("/etcdserverpb.KV/Range", message);
  const response = parsed(decodeRangeResponse(bytes));
  if (response.kvs.length === 0) throw new Failure("lock lost on init");

  await call.print({
    ...rangeReport(response, call.globals()),
    encoded: { type: "etcdserverpb.RangeResponse", bytes },
  });
}

/**
 * Runs `work`, then releases the lock or leadership. If that times out, its lease expires instead.
 */
export async function whileHeld(
  call: Pick<Call, "globals">,
  release: () => Promise<void>,
  work: () => Promise<void>,
): Promise<void> {
  try {
    await work();
  } finally {
    const timeoutMs = call.globals()["command-timeout"];
    await within(release(), timeoutMs > 0 ? { timeoutMs } : {});
  }
}

/** Resolves when one of the signals is aborted. */
export function waitForAnyAbort(...signals: readonly AbortSignal[]): Promise<void> {
  return new Promise((resolve) => {
    for (const signal of signals) {
      if (signal.aborted) resolve();
      else signal.addEventListener("abort", () => resolve(), { once: true });
    }
  });
}
