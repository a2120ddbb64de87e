// The messages with which a client orders its writes across connections
// (src/docs/internals/write-order.md).
import { Reader } from "../proto/reader.ts";
import { id, integer, message, string, type ValueOf } from "../proto/schema.ts";

export const fencePath = "/quorlet.Session/Fence";

/** A member accepts this many fences from one connection. */
export const fencesPerSecMax = 16;

/** The calls that a client keeps in order. */
export const orderedPaths: ReadonlySet<string> = new Set([
  "/etcdserverpb.KV/Put",
  "/etcdserverpb.KV/DeleteRange",
  "/etcdserverpb.KV/Txn",
  "/quorlet.Counter/Increment",
]);

/** A transaction that only reads may be serializable, and must then succeed without a quorum. */
export const isOrderedCall = (path: string, request: Uint8Array): boolean =>
  orderedPaths.has(path) && (path !== "/etcdserverpb.KV/Txn" || mayWrite(new Reader(request)));

/** Looks only at the kind of each operation, since every transaction of a client passes here. */
function mayWrite(txn: Reader): boolean {
  for (let tag = txn.tag(); tag !== 0; tag = txn.tag()) {
    if (tag !== 0x12 && tag !== 0x1a) {
      txn.skip(tag, 0);
      continue;
    }

    const outer = txn.enter();
    for (let kind = txn.tag(); kind !== 0; kind = txn.tag()) {
      if (kind !== 0x0a) return true;
      txn.skip(kind, 0);
    }
    txn.leave(outer);
  }
  return txn.fault !== undefined;
}

/**
 * Before its first write, a client names its connection with this header. The name is a random
 * secret, so nobody else can fence that session.
 */
export const sessionHeader = "quorlet-session";
export const sessionNameLengthMax = 32;

/**
 * The request, and the body of the command in the log. `member` is 0 if the client does not know
 * which member serves the session. `cancelCount` is the number of cancellations that the client had
 * sent on it when it gave up its last write.
 */
export const fenceCodec = message({ member: id, session: string, cancelCount: integer });
export type Fence = ValueOf<typeof fenceCodec>;

/** The `cancelCount` of a connection that has ended, which cancels all of its calls. */
export const allCancelled = Number.MAX_SAFE_INTEGER;
