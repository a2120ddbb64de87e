// The common part of lock and elect: a key that is held until the command is stopped or loses it.
import { parsed } from "../client/results.ts";
import { decodeRangeResponse } from "../protocol/proto/decodeResponses.ts";
import type { Call } from "./command.ts";
import { Failure } from "./failure.ts";
import { encode } from "./message.ts";
import { rangeReport } from "./output/keyValues.ts";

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

/** Resolves when one of the signals is aborted. */
export function firstOf(...signals: readonly AbortSignal[]): Promise<void> {
  return new Promise((resolve) => {
    for (const signal of signals) {
      if (signal.aborted) resolve();
      else signal.addEventListener("abort", () => resolve(), { once: true });
    }
  });
}
