// Bugs of consensus: elections, replication, commits, reads.
import {
  divergentLogs,
  heldEntries,
  idleAfterHealing,
  leasedReads,
  leasedReadsWithPauses,
  preVoteRollout,
  readsAfterRestarts,
  readsAtNewLeader,
  readsAtOldLeader,
  staleLeader,
  staleLeaderWithFollower,
} from "./focuses.ts";
import type { Mutant } from "./mutant.ts";

const freshReads = "read index on a new leader";
const singleNode = "single-node cluster responds before its hard state is durable";
const preVote = "pre-vote deadlock";

const elections: readonly Mutant[] = [
  {
    name: "a vote is sent before it is on disk",
    trap: "own",
    file: "src/raft/election.ts",
    find: `  core.sendAfterPersist({ kind: "voteReply", from: core.id, to: from, term, pre, granted });`,
    replace: `  core.send({ kind: "voteReply", from: core.id, to: from, term, pre, granted });`,
  },
  {
    name: "a member votes twice in a term",
    trap: "own",
    file: "src/raft/election.ts",
    find: "const mayVote = core.vote === from || hasNoVoteOrLeader ||",
    replace: `const mayVote = core.vote !== core.id ||`,
  },
  {
    name: "a new term keeps the vote of the old one",
    trap: "own",
    file: "src/raft/core.ts",
    find: `    this.vote = noMember;\n    this.acceptedIndex`,
    replace: `    this.acceptedIndex`,
  },
  {
    name: "a member votes for a candidate with an older log",
    trap: "own",
    file: "src/raft/election.ts",
    find: `mayVote && core.log.isUpToDate({ lastIndex, lastTerm });`,
    replace: `mayVote && (lastIndex >= 0 || core.log.isUpToDate({ lastIndex, lastTerm }));`,
  },
  {
    name: "the longer log wins, whatever its last term",
    trap: "own",
    file: "src/raft/log.ts",
    find: `return end.lastTerm > term || (end.lastTerm === term && end.lastIndex >= this.last);`,
    replace: `return end.lastTerm >= term || end.lastIndex >= this.last;`,
  },
  {
    name: "half of the votes win",
    trap: "own",
    file: "src/raft/quorum.ts",
    find: `if (voters.length === 0 || granted >= majority) return "won";`,
    replace: `if (voters.length === 0 || granted >= majority - 1) return "won";`,
  },
  {
    name: "a candidate counts its vote before it is on disk",
    trap: singleNode,
    file: "src/raft/election.ts",
    find: `  core.votes.clear();\n  requestVotes(core, { pre: false, transfer });`,
    replace: `  core.votes.clear();
  requestVotes(core, { pre: false, transfer });
  core.votes.set(core.id, true);
  countVotes(core);`,
    focus: { members: 1 },
  },
  {
    name: "a rejected pre-vote hides the higher term",
    trap: preVote,
    file: "src/raft/step.ts",
    find: `      rejectStaleVote(core, message);\n      return;`,
    replace: `      return;`,
    focus: { ...preVoteRollout, members: 2 },
  },
  {
    name: "stale leaders are not sent the current term",
    trap: preVote,
    file: "src/raft/step.ts",
    find: `      requestEntries(core, message.from);\n      return;`,
    replace: `      return;`,
    focus: { ...preVoteRollout, members: 3 },
  },
  {
    name: "a restarted member honours its leader's lease forever",
    trap: preVote,
    file: "src/raft/election.ts",
    find: `  if (core.mayHoldLeaseAtBoot && core.now < core.config.electionTicksMin) return true;`,
    replace: `  if (core.mayHoldLeaseAtBoot) return true;`,
    focus: leasedReads,
  },
  {
    name: "an election is never held again",
    trap: preVote,
    file: "src/raft/election.ts",
    find: `  core.electionElapsed = 0;\n  core.drawElectionTicks();\n}`,
    replace: `  core.electionElapsed = Number.NEGATIVE_INFINITY;\n}`,
  },
];

const replication: readonly Mutant[] = [
  {
    name: "entries of earlier terms are committed by counting",
    trap: "own",
    file: "src/raft/leader.ts",
    find: `  if (index <= log.commit || log.term(index) !== core.term) return;`,
    replace: `  if (index <= log.commit) return;`,
  },
  {
    name: "half of the members commit",
    trap: "own",
    file: "src/raft/quorum.ts",
    find: `if (count >= majority) highest`,
    replace: `if (count >= majority - 1) highest`,
  },
  {
    name: "an append is acknowledged before the entries are on disk",
    trap: "own",
    file: "src/raft/follower.ts",
    find: `  core.sendAfterPersist({
    kind: "appendReply",
    from: core.id,
    to,
    term: core.term,
    rejected: false,`,
    replace: `  core.send({
    kind: "appendReply",
    from: core.id,
    to,
    term: core.term,
    rejected: false,`,
  },
  {
    name: "the leader counts its own entries before they are on disk",
    trap: singleNode,
    file: "src/raft/leader.ts",
    find: `  leadership.acked.set(core.id, core.durability.index);`,
    replace: `  leadership.acked.set(core.id, core.log.last);`,
  },
  {
    name: "a single member commits what it has not synced",
    trap: singleNode,
    file: "src/raft/leader.ts",
    find: `  for (const data of datas) append(core, EntryKind.normal, data);`,
    replace: `  for (const data of datas) append(core, EntryKind.normal, data);
  if (leadership.peers.size === 0) {
    leadership.acked.set(core.id, core.log.last);
    advanceCommit(core, leadership);
  }`,
    focus: { members: 1 },
  },
  {
    name: "the store is written before its entries are in the log",
    trap: "own",
    file: "src/member/store/storeWriter.ts",
    find: "held.index > this.#log.durableIndex",
    replace: "false",
  },
  {
    name: "held entries are acknowledged without a write",
    trap: "own",
    file: "src/raft/node.ts",
    find: "isWriteDue || core.outbox.afterPersist.length > 0",
    replace: "isWriteDue",
    focus: heldEntries,
  },
  {
    name: "the store is written while its entries are held",
    trap: "own",
    file: "src/raft/node.ts",
    find: "return this.#core.durability.index;",
    replace: "return this.#core.held?.index ?? this.#core.durability.index;",
    focus: heldEntries,
  },
  {
    name: "held entries are applied before they are committed",
    trap: "own",
    file: "src/raft/heldEntries.ts",
    find: "  return true;",
    replace: "  core.log.commitTo(last);\n  return true;",
    focus: heldEntries,
  },
  {
    name: "truncated entries still count as durable",
    trap: "own",
    file: "src/raft/follower.ts",
    find: `    core.durability.truncate(LogIndex(first.index - 1));\n    core.configurations.truncate`,
    replace: `    core.configurations.truncate`,
    focus: divergentLogs,
  },
  {
    name: "the entry before an append is not compared",
    trap: "own",
    file: "src/raft/follower.ts",
    find: `!log.matches({ index: message.prevIndex, term: message.prevTerm })) {`,
    replace: `log.last < message.prevIndex) {`,
    focus: divergentLogs,
  },
  {
    name: "entries that are there already are not compared",
    trap: "own",
    file: "src/raft/follower.ts",
    find: `if (entry === undefined || !log.matches(entry)) break;`,
    replace: `if (entry === undefined || entry.index > log.last) break;`,
  },
  {
    name: "an append truncates later entries without a conflict",
    trap: "own",
    file: "src/raft/follower.ts",
    find: `if (entry === undefined || !log.matches(entry)) break;`,
    replace: `if (entry === undefined || same >= known) break;`,
  },
  {
    name: "a follower commits beyond its matching entries",
    trap: "own",
    file: "src/raft/follower.ts",
    find: `log.commitTo(LogIndex(Math.min(message.commit, last)));`,
    replace: `log.commitTo(LogIndex(Math.min(message.commit, log.last)));`,
    // A leader that probes exactly at the conflict truncates it anyway.
    also: {
      file: "src/raft/progress.ts",
      find: `: Math.min(index, hint + 1);`,
      replace: `: Math.min(index, hint);`,
    },
    focus: divergentLogs,
  },
  {
    name: "a heartbeat carries a commit index beyond the follower's match index",
    trap: "own",
    file: "src/raft/leader.ts",
    find: `  const commit = LogIndex(Math.min(core.log.commit, match));`,
    replace: `  const { commit } = core.log;`,
    focus: divergentLogs,
  },
  {
    name: "a rejected append is treated as accepted",
    trap: "own",
    file: "src/raft/leader.ts",
    find: `  if (message.rejected) onRejected(`,
    replace: `  if (message.rejected && message.hintTerm === core.term) onRejected(`,
  },
  {
    name: "a lost append is never sent again",
    trap: "own",
    file: "src/raft/leader.ts",
    find: `  if (peer.next > core.log.last || !peer.mayAppend) sendEmpty(core, peer);\n`,
    replace: ``,
    focus: idleAfterHealing,
  },
];

const reads: readonly Mutant[] = [
  {
    name: "a new leader serves reads before its barrier is committed",
    trap: freshReads,
    file: "src/raft/readIndex.ts",
    find: `  if (log.commit < leadership.barrierIndex) return false;\n`,
    replace: ``,
    focus: readsAtNewLeader,
  },
  {
    name: "linearizable reads skip the quorum round",
    trap: freshReads,
    file: "src/raft/readIndex.ts",
    find: "  if (hasReads && leaseHolds(core, leadership)) {",
    replace: "  if (hasReads) {",
    focus: staleLeader,
  },
  {
    name: "any peer's read request confirms itself",
    trap: freshReads,
    file: "src/raft/readIndex.ts",
    find: `term === core.term && areQuorum([core.id, from], core.membership);`,
    replace: `term === core.term;`,
    focus: staleLeaderWithFollower,
  },
  {
    name: "a leader's read lease never expires",
    trap: "own",
    file: "src/raft/readIndex.ts",
    find: `  if (core.config.readMode !== "lease" || isLeaseRevoked) return false;
  return timeOf(core) - leaseTick <= core.config.electionTicksMin - 2;`,
    replace: `  return !isLeaseRevoked && leaseTick >= 0;`,
    focus: leasedReads,
  },
  {
    name: "a read lease is measured in the ticks of a blocked thread",
    trap: "own",
    file: "src/raft/readIndex.ts",
    find: `const timeOf = ({ time, now }: Core): number => time ?? now;`,
    replace: `const timeOf = ({ now }: Core): number => now;`,
    focus: leasedReadsWithPauses,
  },
  {
    name: "a reply to an earlier read round confirms a later one",
    trap: freshReads,
    file: "src/raft/readIndex.ts",
    find: `  leadership.ackedReadRounds.set(from, readId);`,
    replace: `  leadership.ackedReadRounds.set(from, core.rounds.lastId);`,
    focus: readsAtOldLeader,
  },
  {
    name: "all incarnations of a member use the same read IDs",
    trap: freshReads,
    file: "src/member/reads/reads.ts",
    find: `(options.incarnation % incarnationsMax) * idsPerIncarnation;`,
    replace: `(options.incarnation * 0) % incarnationsMax;`,
    focus: readsAfterRestarts,
  },
  {
    name: "a read is served before its index is applied",
    trap: freshReads,
    file: "src/member/reads/reads.ts",
    find: `    if (state.index <= applied) this.#makeDue(completions);`,
    replace: `    if (state.index <= applied + 3) this.#makeDue(completions);`,
  },
  {
    name: "lost reads are dropped silently",
    trap: freshReads,
    file: "src/member/reads/reads.ts",
    find: `    for (const [requestId, round] of [...this.#rounds]) {
      if`,
    replace: `    for (const [requestId, round] of this.#tick < 0 ? [...this.#rounds] : []) {
      if`,
  },
];

export const raftMutants: readonly Mutant[] = [...elections, ...replication, ...reads];
