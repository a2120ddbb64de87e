// Detects keys of etcd's v2 API, which neither a conversion nor an import takes over. They are not
// in etcd's database, but below the node /1 of its last Raft snapshot, and in the log after that.
import { utf8Text } from "../base/bytes.ts";
import type { EtcdLog } from "./etcdLog.ts";
import type { RaftSnapshot } from "./etcdMembers.ts";
import { bytesIn } from "./etcdRecords.ts";

const v2KeysWarning =
  "etcd may have keys of the v2 API, which are left out: if you need them, copy them from etcd with the v2 API";

/** The key may have been deleted since, or the request may have failed. */
function isV2Write(request: Uint8Array): boolean {
  const method = utf8Text(bytesIn(request, 2));
  return (
    (method === "PUT" || method === "POST") && /^\/1(\/|$)/.test(utf8Text(bytesIn(request, 3)))
  );
}

/** @param log begins after the snapshot. */
export function findV2KeysWarning(snapshot: RaftSnapshot, log: EtcdLog): string | undefined {
  if (snapshot.hasV2Keys) return v2KeysWarning;

  for (const { request } of log.entries()) {
    if (isV2Write(request)) return v2KeysWarning;
  }
  return undefined;
}
