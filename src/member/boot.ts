// Builds a member from the data on its disk: first the state machine, then raft.

import { type MemberId, Term } from "../base/brand.ts";
import { encodeEvent } from "../protocol/proto/watchCodec.ts";
import { RaftNode } from "../raft/node.ts";
import { Applier, type ApplierOptions } from "../state/apply/applier.ts";
import type { IndexBuilder } from "../state/mvcc/indexBuilder.ts";
import { drawHashSeed } from "../state/mvcc/keyHash.ts";
import { WatchHub } from "../state/watch/hub.ts";
import { LogFault, type RaftLog } from "../storage/wal/log.ts";
import { MemberCounters } from "./counters.ts";
import { Member } from "./member.ts";
import type { MemberConfig, MemberPorts } from "./memberParts.ts";
import { forceAlone } from "./membership/forceAlone.ts";
import { RequestTimes } from "./turn/requestTimes.ts";

/** etcd's interval of progress messages to idle watchers. */
const watchProgressMsDefault = 600_000;
/** How long a client that does not read its deferred watch events may delay a compaction. */
const watchStallMsMax = 5_000;
/** Most data in one append to a peer. A larger entry is sent alone. */
const appendBytesMax = 1 << 20;
/** Most unacknowledged appends to one peer. */
const inflightAppendsMax = 256;
const inflightBytesMax = 32 << 20;
/** Most bytes that a leader has proposed and not committed yet. */
const uncommittedBytesMax = 64 << 20;

/**
 * Builds a member on an opened log and engine. Its first turns apply the committed entries.
 *
 * @param builder see StoreOptions.
 * @throws {LogFault} if log and store do not match: then one of them has lost acknowledged data.
 */
export function bootMember(
  config: MemberConfig,
  ports: MemberPorts,
  builder?: IndexBuilder,
): Member {
  const { recentBytesMax, readBounds, longDeletes } = config;
  const tally = new MemberCounters(config.slowMs?.request);
  const times = new RequestTimes(ports, tally, config.slowMs?.apply);
  const hashSeed = drawHashSeed(ports.random);
  const options = {
    ...(recentBytesMax !== undefined && { recentBytesMax }),
    ...(readBounds !== undefined && { readBounds }),
    ...(longDeletes && { longDeletes }),
    ...(config.taskLimits?.chunkKeys && { chunkKeys: config.taskLimits.chunkKeys }),
    hashSeed,
    tally: tally.apply,
    times,
    ...(ports.onRowsRead && { onProgress: ports.onRowsRead }),
  };
  const openApplier = (built: ApplierOptions): Applier => {
    const applier = Applier.open(ports.home.engine, { ...options, ...built });
    ports.onState?.(applier);
    return applier;
  };
  const applier = openApplier({ builder });
  meet(config.id, ports.raftLog, applier);
  if (config.forceAlone === true) forceAlone(config.id, ports, bootRaft(config, ports, applier));
  const raft = bootRaft(config, ports, applier);
  // Campaign at once: no other member's vote or leadership could be disturbed.
  if (isAlone(raft, config.id)) raft.campaign();
  const hub = new WatchHub({
    store: applier.store,
    encode: encodeEvent,
    random: ports.random,
    wake: ports.requestTurn,
    progressTicks: progressTicksOf(config),
    stalledTicksMax: watchStallMsMax / config.timing.tickMs,
    ...config.taskLimits?.watch,
    ...(config.eventBytesMax !== undefined && { fragmentBytesMax: config.eventBytesMax }),
  });
  return new Member(config, ports, { raft, applier, hub, tally, times, hashSeed, openApplier });
}

function bootRaft(
  { id, timing, preVote = true, readMode = "readIndex", window = {} }: MemberConfig,
  { raftLog, random }: MemberPorts,
  { applied, members }: Applier,
): RaftNode {
  const { maxAppendBytes = appendBytesMax, inflightMax = inflightAppendsMax } = window;
  return new RaftNode(
    {
      id,
      electionTicksMin: timing.electionTicks,
      heartbeatTicks: timing.heartbeatTicks,
      maxAppendBytes,
      inflightMax,
      inflightBytesMax,
      uncommittedBytesMax,
      preVote,
      checkQuorum: true,
      readMode,
      applied,
      configurations: members.configurations,
    },
    raftLog,
    random,
  );
}

function isAlone({ latestMembership: { voters, outgoing } }: RaftNode, id: MemberId): boolean {
  return outgoing.length === 0 && voters.length === 1 && voters[0] === id;
}

function progressTicksOf({ watchProgressMs, timing }: MemberConfig): number {
  return Math.max(1, Math.round((watchProgressMs ?? watchProgressMsDefault) / timing.tickMs));
}

/**
 * Checks that the log continues the history in the store. If it does not, the log restarts at the
 * end of the store, and a leader repairs what is missing (src/docs/internals/consensus.md).
 *
 * @throws {LogFault} if there is no other voter to repair the log, or if the log lost its end
 * without noticing: then it may have acknowledged more than it holds.
 */
function meet(id: MemberId, log: RaftLog, applier: Applier): void {
  const { applied: index, appliedTerm: term } = applier;
  const { repair, membership: oldest } = log.initialState();
  const membership = applier.members.configurations.at(-1)?.membership ?? oldest;
  const lastIndex = log.lastIndex();
  const firstIndex = log.firstIndex();
  const othersVote = membership.voters.some((voter) => voter !== id);
  if (repair !== undefined && !othersVote) throw new LogFault({ kind: "alone", lastIndex, repair });
  const isBehind = index < firstIndex - 1;
  const isWithin = !isBehind && index <= lastIndex;
  // A damaged log may end in entries that were replaced in its lost part.
  if (isWithin && (repair === undefined || log.term(index) === term)) return;
  if (!othersVote || (repair === undefined && !isBehind)) {
    throw new LogFault({ kind: "unlikeStore", firstIndex, lastIndex, applied: index });
  }
  const end = { index: lastIndex, term: log.term(lastIndex) ?? Term(0) };
  log.restart({ index, term, membership }, repair ?? end);
}
