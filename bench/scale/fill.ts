// Writes many keys in little time, with a hundred puts in each transaction.

import type { LeaseId } from "../../src/base/brand.ts";
import { encodeTxnRequest } from "../../src/protocol/proto/encodeRequests.ts";
import type { RequestOp } from "../../src/protocol/proto/kv.ts";
import type { Caller } from "../load/caller.ts";
import { buildNumberedPut, putsPerTxn } from "../load/manyKeys.ts";
import { callOnce, onCallers, paths, writer } from "../load/requests.ts";

/** The stride is a prime, so that every key has its turn. */
const shuffleStride = 86_028_121;
/** These limits are per connection. More transactions would time out on a slow machine. */
const openTxnsMax = 32;
const openLargeTxnsMax = 2;

interface Fill {
  readonly keys: number;
  readonly prefix?: string;
  /** Replaces the value of 256 bytes. */
  readonly value?: Uint8Array | undefined;
  readonly shuffled?: boolean | undefined;
  readonly lease?: LeaseId;
}

export async function fillKeys(callers: readonly Caller[], fill: Fill): Promise<void> {
  const { keys, prefix, value, lease } = fill;
  const stride = fill.shuffled ? shuffleStride : 1;
  const put = (i: number): RequestOp => ({
    kind: "put",
    request: { ...buildNumberedPut((i * stride) % keys, prefix, lease), ...(value && { value }) },
  });

  const width = value === undefined ? openTxnsMax : openLargeTxnsMax;
  await onCallers(callers, Math.ceil(keys / putsPerTxn), width, (caller, txn) => {
    const first = txn * putsPerTxn;
    const length = Math.min(putsPerTxn, keys - first);
    const success = Array.from({ length }, (_, i) => put(first + i));
    return callOnce(
      caller,
      paths.txn,
      encodeTxnRequest(writer, { compare: [], success, failure: [] }),
    );
  });
}
