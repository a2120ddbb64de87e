// Text for transcripts and logs: one line per message, without data.
import type { Message } from "./message.ts";
import { type Entry, EntryKind, type Membership, type SnapshotMeta } from "./types.ts";

/**
 * Returns a line such as "1>2 append term=3 prev=4@2 commit=4 [5@3 12B]", where 4@2 is index@term.
 */
export function describeMessage(message: Message): string {
  const { from, to, kind, term } = message;
  const parts = [`${from}>${to}`, describeKind(message, kind)];
  if (term !== 0) parts.push(`term=${term}`);
  const body = describeBody(message);
  if (body !== "") parts.push(body);
  return parts.join(" ");
}

function describeKind(message: Message, kind: Message["kind"]): string {
  if (message.kind === "vote") return message.pre ? "preVote" : kind;
  if (message.kind === "voteReply") return message.pre ? "preVoteReply" : kind;
  return kind;
}

function describeBody(message: Message): string {
  switch (message.kind) {
    case "append": {
      const { prevIndex, prevTerm, commit, entries } = message;
      const mark = message.mayHold ? " mayHold" : "";
      return `prev=${prevIndex}@${prevTerm} commit=${commit} ${describeEntries(entries)}${mark}`;
    }
    case "appendReply":
      return message.rejected
        ? `rejected=${message.index} hint=${message.hintIndex}@${message.hintTerm}`
        : `index=${message.index}`;
    case "heartbeat":
      return `commit=${message.commit}${describeReadId(message.readId)}`;
    case "heartbeatReply":
      return describeReadId(message.readId).trimStart();
    case "vote":
      return `last=${message.lastIndex}@${message.lastTerm}${message.transfer ? " transfer" : ""}`;
    case "voteReply":
      return `granted=${message.granted}`;
    case "forward": {
      const sizes = message.datas.map((data) => `${data.length}B`);
      return `[${sizes.join(", ")}]`;
    }
    case "readIndex":
      return `request=${message.requestId}`;
    case "readIndexReply":
      return `request=${message.requestId} index=${message.index}`;
    case "timeoutNow":
      return "";
    case "snapshot":
      return describeSnapshot(message.meta);
  }
}

const describeReadId = (readId: number): string => (readId === 0 ? "" : ` read=${readId}`);

export function describeSnapshot({ index, term, membership }: SnapshotMeta): string {
  return `snapshot=${index}@${term} ${describeMembership(membership)}`;
}

export function describeMembership({ voters, outgoing, learners }: Membership): string {
  const parts = [`voters=${voters.join(",")}`];
  if (outgoing.length > 0) parts.push(`outgoing=${outgoing.join(",")}`);
  if (learners.length > 0) parts.push(`learners=${learners.join(",")}`);
  return parts.join(" ");
}

/** Shows only the ends of a long run. */
export function describeEntries(entries: readonly Entry[]): string {
  const last = entries.at(-1);
  const [first] = entries;
  if (first === undefined || last === undefined) return "[]";
  if (entries.length <= 4) return `[${entries.map(describeEntry).join(", ")}]`;
  return `[${describeEntry(first)} .. ${describeEntry(last)}, ${entries.length} entries]`;
}

function describeEntry({ index, term, kind, data }: Entry): string {
  const place = `${index}@${term}`;
  if (kind === EntryKind.barrier) return `${place} barrier`;
  if (kind === EntryKind.membership) return `${place} membership ${data.length}B`;
  return `${place} ${data.length}B`;
}
