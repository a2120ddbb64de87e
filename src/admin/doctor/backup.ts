// Finds out whether `backup run` is watching any member.
import { utf8Bytes, utf8Text } from "../../base/bytes.ts";
import { inspectPath, type WatcherList } from "../../server/inspect/protocol.ts";
import type { ClusterConnection } from "../connection/clusterConnection.ts";
import { Failure } from "../failure.ts";
import { isDrill } from "./diagnosis.ts";
import type { Inquiry } from "./inquiry.ts";
import type { MemberState, Members } from "./memberState.ts";

const listWatchers = async (member: ClusterConnection): Promise<WatcherList> =>
  JSON.parse(utf8Text(await member.call(inspectPath("Watchers"), utf8Bytes("{}"))));

/** Returns no note if no member reports backups, as with etcd. */
export async function backupNotes(inquiry: Inquiry, members: Members): Promise<readonly string[]> {
  if (isDrill(members)) return [];

  const hasBackup = async ({ status }: MemberState): Promise<boolean | undefined> => {
    if (status?.url === undefined) return undefined;
    const list = await inquiry.at(status.url, listWatchers, { isLast: true });
    return list instanceof Failure ? undefined : list.hasBackup;
  };
  const found = await Promise.all(members.filter((one) => !one.isArbiter).map(hasBackup));

  if (found.includes(true)) {
    return ["A backup is following the cluster; backup verify checks what it has stored."];
  }
  if (!found.includes(false)) return [];
  const subject = found.includes(undefined) ? "the members that could be checked" : "the cluster";
  return [`No backup is following ${subject}; backup run starts one.`];
}
