// Many keys of 256 bytes in little time: a hundred puts in a transaction.

import type { LeaseId } from "../../src/base/brand.ts";
import { encodeTxnRequest } from "../../src/protocol/proto/encodeRequests.ts";
import type { RequestOp } from "../../src/protocol/proto/kv.ts";
import { Writer } from "../../src/protocol/proto/writer.ts";
import type { Caller } from "../load/caller.ts";
import { putOf, putsPerTxn } from "../load/manyKeys.ts";
import { callAll } from "./callers.ts";

/** A prime, so that every key has its turn. */
const shuffleStride = 86_028_121;
/** On one connection: more than a slow machine does in seconds would time out. */
const openTxnsMax = 32;
const openLargeTxnsMax = 2;

/** `puts` over keys 0 to `keys`, in order unless `shuffled`, from the first again after the last. */
export async function fillKeys(
  callers: readonly Caller[],
  {
    puts,
    keys,
    lease,
    shuffled,
    prefix = "",
    value,
  }: {
    readonly prefix?: string;
    /** Replaces the value of 256 bytes. */
    readonly value?: Uint8Array | undefined;
    readonly shuffled?: boolean;
    readonly puts: number;
    readonly keys: number;
    readonly lease?: LeaseId;
  },
): Promise<void> {
  const stride = shuffled ? shuffleStride : 1;
  const writer = new Writer();
  const messageOf = (i: number): Uint8Array => {
    const first = i * putsPerTxn;
    // No key twice in a transaction.
    const length = Math.min(putsPerTxn, puts - first, keys);
    const success = Array.from(
      { length },
      (_, n): RequestOp => ({
        kind: "put",
        request: {
          ...putOf(((first + n) * stride) % keys, prefix, lease),
          ...(value && { value }),
        },
      }),
    );
    return encodeTxnRequest(writer, { compare: [], success, failure: [] });
  };
  const openMax = value === undefined ? openTxnsMax : openLargeTxnsMax;
  const count = Math.ceil(puts / putsPerTxn);
  await callAll(callers, { path: "/etcdserverpb.KV/Txn", count, messageOf, openMax });
}
