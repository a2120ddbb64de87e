// The messages with which a client orders its writes across connections
// (src/docs/internals/write-order.md).
import { id, integer, message, string, type ValueOf } from "../proto/schema.ts";

export const fencePath = "/quorlet.Session/Fence";

/** The calls that a client keeps in order. */
export const orderedPaths: ReadonlySet<string> = new Set([
  "/etcdserverpb.KV/Put",
  "/etcdserverpb.KV/DeleteRange",
  "/etcdserverpb.KV/Txn",
]);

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
