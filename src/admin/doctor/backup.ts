// Finds out whether `backup run` is watching any member, whether it keeps up, and whether it
// has disappeared.
import { setTimeout as delay } from "node:timers/promises";
import { utf8Bytes, utf8Text } from "../../base/bytes.ts";
import { leaseIdText } from "../../base/text/leaseIdText.ts";
import { backupLeaseId } from "../../protocol/backupWatch.ts";
import { inspectPath, type WatcherList } from "../../protocol/inspect/protocol.ts";
import {
  decodeLeaseTimeToLiveResponse,
  encodeLeaseTimeToLiveRequest,
} from "../../protocol/proto/leaseCodec.ts";
import { Malformed } from "../../protocol/proto/reader.ts";
import { Writer } from "../../protocol/proto/writer.ts";
import type { ClusterConnection } from "../connection/clusterConnection.ts";
import { Failure } from "../failure.ts";
import type { CommandText } from "../text/commandText.ts";
import type { Problem } from "./comparison.ts";
import { isDrill } from "./diagnosis.ts";
import type { Inquiry } from "./inquiry.ts";
import type { MemberState, Members } from "./memberState.ts";
import { see } from "./runbooks.ts";

/** A backup needs this long to watch a member again that has just restarted. */
const reconnectionMs = 2_000;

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
export async function examineBackups(
  inquiry: Inquiry,
  members: Members,
  commandText: CommandText,
): Promise<BackupFindings> {
  if (isDrill(members)) return { problems: [], notes: [] };

  let lists = await fetchLists(inquiry, members);
  const missing = isAbsent(lists)
    ? await findFormerBackup(inquiry, members, commandText)
    : undefined;
  if (missing !== undefined) {
    await delay(Math.min(reconnectionMs, inquiry.pageTimeoutMs / 2));
    lists = await fetchLists(inquiry, members);
    if (isAbsent(lists)) return { problems: [missing], notes: [] };
  }

  if (lists.some((list) => list?.isBackupBehind)) return { problems: [behindProblem], notes: [] };
  return { problems: [], notes: backupNotes(lists.map((list) => list?.hasBackup)) };
}

/** The list of a member that has not responded is undefined. */
type Lists = readonly (WatcherList | undefined)[];

const isAbsent = (lists: Lists): boolean => lists.every((list) => list?.hasBackup === false);

function fetchLists(inquiry: Inquiry, members: Members): Promise<Lists> {
  const fetchList = async ({ status }: MemberState): Promise<WatcherList | undefined> => {
    if (status?.url === undefined) return undefined;
    const list = await inquiry.at(status.url, listWatchers, { isLast: true });
    return list instanceof Failure ? undefined : list;
  };
  return Promise.all(members.filter((one) => !one.isArbiter).map(fetchList));
}

async function findFormerBackup(
  inquiry: Inquiry,
  members: Members,
  commandText: CommandText,
): Promise<Problem | undefined> {
  const { url, historyId } = members.find((one) => one.id === one.status?.leader)?.status ?? {};
  if (url === undefined || !historyId) return undefined;

  const id = backupLeaseId(historyId);
  const request = encodeLeaseTimeToLiveRequest(new Writer(), { id, keys: false });
  const read = (member: ClusterConnection): Promise<Uint8Array> =>
    member.call("/etcdserverpb.Lease/LeaseTimeToLive", request);
  const response = await inquiry.at(url, read, { isLast: true });
  if (response instanceof Failure) {
    inquiry.skipped.push({ checks: "whether a backup has disappeared", reason: response.message });
    return undefined;
  }

  const lease = decodeLeaseTimeToLiveResponse(response);
  if (lease instanceof Malformed || lease.grantedTtlSec <= 0) return undefined;
  return {
    problem: "No backup is following the cluster, although one did within the last seven days.",
    remedy: `Start backup run again, on another host if its own was replaced. If you have ended it on purpose, run "${commandText("lease revoke", leaseIdText(id))}". ${see("backupLag")}`,
  };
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
