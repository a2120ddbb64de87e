// Writes the keys of scale-restart, and waits until a restarted member serves them.
import { randomBytes } from "node:crypto";
import { retry } from "../experiment/waiting.ts";
import { GrpcConnection } from "../load/grpcConnection.ts";
import { buildNumberedPut } from "../load/manyKeys.ts";
import { range } from "../load/requests.ts";
import { connectTo, type Target } from "../targets/target.ts";
import { fillKeys } from "./fill.ts";

const fillConnections = 8;

export interface StoreOptions {
  readonly keys: number;
  readonly shuffled?: boolean;
  readonly valueBytes?: number;
}

export async function fill(target: Target, options: StoreOptions): Promise<void> {
  const { keys, shuffled, valueBytes = 256 } = options;
  const value = valueBytes === 256 ? undefined : randomBytes(valueBytes);
  using callers = await connectTo(target, fillConnections);
  await fillKeys(callers, { keys, shuffled, value });
}

/** Repeats a linearizable read of the last key until it succeeds. */
export async function untilServing(endpoint: string, keys: number): Promise<void> {
  const read = async () => {
    using connection = await GrpcConnection.open(endpoint);
    return await range(connection, { key: buildNumberedPut(keys - 1).key });
  };
  const { kvs } = await retry(read, { everyMs: 5 });
  if (kvs.length === 0) throw new Error(`${endpoint}: the last key is missing`);
}
