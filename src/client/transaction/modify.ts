// The transaction of `client.modify`: it replaces the value of one key.
import { noLease } from "../../base/brand.ts";
import { utf8Text } from "../../base/bytes.ts";
import type { Codec } from "../codec.ts";
import { requireFunction } from "../helpers/backgroundTask.ts";
import type { Bytes } from "../requests.ts";
import { checkTtl } from "../ttl.ts";
import type { OptionsOf } from "../unknownOptions.ts";
import type { Turn } from "./keyTurns.ts";
import { type TransactionOptions, transactionOptions } from "./runTransaction.ts";
import type { Transaction } from "./transaction.ts";

export interface ModifyOptions extends TransactionOptions {
  /** Seconds until the key expires, if it is new or has no lease. A key with a lease keeps it. */
  readonly ttl?: number;
}

/** Receives undefined for a missing key, and returns undefined to leave the key as it is. */
export type Modifier<T, Input = T> = (
  value: T | undefined,
) => Input | undefined | Promise<Input | undefined>;

export const modifyOptions: OptionsOf<ModifyOptions & { codec: unknown }> = {
  codec: true,
  ttl: true,
  ...transactionOptions,
};

const text: Codec<unknown, never> = { encode: (value) => value, decode: utf8Text };

export function modification(
  key: Bytes,
  change: Modifier<never, unknown>,
  { codec = text, ttl }: ModifyOptions & { readonly codec?: Codec<unknown, never> },
  turn: Turn,
): (transaction: Transaction) => Promise<unknown> {
  requireFunction("change", change);
  requireFunction("codec.decode", codec?.decode);
  requireFunction("codec.encode", codec.encode);
  if (ttl !== undefined) checkTtl({ ttl });
  return async (transaction) => {
    await turn.started;
    const pair = await transaction.get(key);
    const changed = change(pair?.as(codec) as never);
    // An asynchronous function may be slow, or wait for another call with this key.
    if (typeof Object(changed).then === "function") turn.end();
    const value = await changed;
    if (value === undefined) return undefined;
    const lease = pair?.lease ?? noLease;
    const expiry = lease === noLease && ttl !== undefined ? { ttl } : { lease };
    transaction.put(key, codec.encode(value as never), expiry);
    return value;
  };
}
