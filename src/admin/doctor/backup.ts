// Finds out whether `backup run` is watching any member, and whether it keeps up.
import { utf8Bytes, utf8Text } from "../../base/bytes.ts";
import { inspectPath, type WatcherList } from "../../server/inspect/protocol.ts";
import type { ClusterConnection } from "../connection/clusterConnection.ts";
import { Failure } from "../failure.ts";
import type { Problem } from "./comparison.ts";
import { isDrill } from "./diagnosis.ts";
import type { Inquiry } from "./inquiry.ts";
import type { MemberState, Members } from "./memberState.ts";
import { see } from "./runbooks.ts";

const listWatchers = async (member: ClusterConnection): Promise<WatcherList> =>
  JSON.parse(utf8Text(await member.call(inspectPath("Watchers"), utf8Bytes("{}"))));

export interface BackupFindings {
  readonly problems: readonly Problem[];
  readonly notes: readonly string[];
}

const behindProblem: Problem = {
  problem: "A backup is following the cluster, but is far behind in storing its changes.",
  remedy: `Read the log of backup run. Check that its destination is writable and fast enough, and that it and --scratch-dir have free space. ${see("backupLag")}`,
};

/** Finds nothing if no member reports backups, as with etcd. */
export async function examineBackups(inquiry: Inquiry, members: Members): Promise<BackupFindings> {
  if (isDrill(members)) return { problems: [], notes: [] };

  const fetchList = async ({ status }: MemberState): Promise<WatcherList | undefined> => {
    if (status?.url === undefined) return undefined;
    const list = await inquiry.at(status.url, listWatchers, { isLast: true });
    return list instanceof Failure ? undefined : list;
  };
  const lists = await Promise.all(members.filter((one) => !one.isArbiter).map(fetchList));

  if (lists.some((list) => list?.isBackupBehind)) return { problems: [behindProblem], notes: [] };
  return { problems: [], notes: backupNotes(lists.map((list) => list?.hasBackup)) };
}

/** @param found whether each member has a backup, or undefined if that is unknown. */
function backupNotes(found: readonly (boolean | undefined)[]): readonly string[] {
  if (found.includes(true)) {
    return ["A backup is following the cluster; backup verify checks what it has stored."];
  }
  if (!found.includes(false)) return [];
  const subject = found.includes(undefined) ? "the members that could be checked" : "the cluster";
  return [`No backup is following ${subject}; backup run starts one.`];
}
