// Decides whether a call can succeed only at a member that has a quorum. Any other call may also be
// served by a former member of a cluster that no longer exists.
import { isWrite, pathsWhere } from "../../protocol/methods.ts";
import { Reader } from "../../protocol/proto/reader.ts";

/** A login only prepares other calls, and maintenance may concern a single member. */
const replicatedPaths: ReadonlySet<string> = new Set(
  pathsWhere(isWrite).filter((path) => /^\/etcdserverpb\.(?!Maintenance|Auth\/Authent)/.test(path)),
);

/** @param request must not be a transaction that may write. */
export function needsQuorum(path: string, request: Uint8Array): boolean {
  if (path === "/etcdserverpb.KV/Range") return isLinearizable(new Reader(request));
  if (path === "/etcdserverpb.KV/Txn") return hasLinearizableRead(new Reader(request));
  return replicatedPaths.has(path);
}

function isLinearizable(range: Reader): boolean {
  for (let tag = range.tag(); tag !== 0; tag = range.tag()) {
    if (tag === 0x38) return !range.bool();
    range.skip(tag, 0);
  }
  return true;
}

/** Each operation of either branch has one field, which is a read. */
function hasLinearizableRead(txn: Reader): boolean {
  for (let tag = txn.tag(); tag !== 0; tag = txn.tag()) {
    if (tag === 0x12 || tag === 0x1a) {
      const operation = new Reader(txn.bytes());
      if (operation.tag() !== 0 && isLinearizable(new Reader(operation.bytes()))) return true;
    } else {
      txn.skip(tag, 0);
    }
  }
  return false;
}
