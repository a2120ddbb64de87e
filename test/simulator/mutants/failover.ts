// Deliberate bugs in fast failover and in the rules that transfer leadership.
import type { Focus } from "../../../src/simulator/focus.ts";
import type { ScenarioName } from "../../../src/simulator/scenarios.ts";
import { only } from "./corners.ts";
import type { Mutant } from "./mutant.ts";

/** Skips the random faults and runs this scenario. */
export const onlyScenario = (scenario: ScenarioName): Focus => ({
  scenario,
  members: 3,
  faultsUs: 0,
  preVoteFromUs: 0,
  leaseReads: 0,
  disk: { log: "memory" },
  operator: { gapUs: 0 },
  load: { clients: 1, leaseClients: 0, lockClients: 0, watchClients: 0 },
});

const falseExitsWithLeaseReads: Focus = {
  members: 3,
  leaseReads: 1,
  faults: { gapUs: 1_000_000, cutUsMax: 1_000_000, weights: only({ falseExit: 1 }) },
  load: { clients: 8, keys: 1, thinkUsMax: 300_000 },
};

export const failoverMutants: readonly Mutant[] = [
  {
    name: "the exit of a leader is ignored",
    trap: "own",
    file: "src/raft/node.ts",
    find: "    onPeerGone(this.#core, peer);\n",
    replace: "",
    focus: onlyScenario("leaderExits"),
  },
  {
    name: "a silent leader is replaced after a random timeout",
    trap: "own",
    file: "src/raft/election.ts",
    find: "  if (hasLeaderTimedOut(core)) beginFailover(core);\n",
    replace: "",
    focus: onlyScenario("leaderUnreachable"),
  },
  {
    name: "an early pre-vote request is forgotten",
    trap: "own",
    file: "src/raft/step.ts",
    find: "if (message.pre) core.deferredPreVote = message;",
    replace: "",
    focus: onlyScenario("leaderExits"),
  },
  {
    name: "a voter trusts the evidence of a candidate",
    trap: "own",
    file: "src/raft/step.ts",
    find: "!message.transfer && holdsLease(core)",
    replace: '!message.transfer && core.role === "leader"',
    focus: onlyScenario("falseExitAtOneFollower"),
  },
  {
    name: "fast failover ignores lease reads",
    trap: "own",
    file: "src/raft/failover.ts",
    find: ' && core.config.readMode !== "lease"',
    replace: "",
    focus: falseExitsWithLeaseReads,
  },
  {
    name: "a stalled leader keeps its leadership",
    trap: "own",
    file: "src/member/leadership/leaderMonitor.ts",
    find: "raft.resign(to);",
    replace: "raft.transferLeadership(to);",
    focus: onlyScenario("leaderCannotSendLargeFrames"),
  },
  {
    name: "a follower's stalled writes are ignored",
    trap: "own",
    file: "src/member/leadership/transferRules.ts",
    find: "this.#reportedTicks > 0 ? 0 : timing.electionTicks",
    replace: "timing.electionTicks",
    focus: onlyScenario("leaderCannotReceiveLargeFrames"),
  },
  {
    name: "a stalled leader resigns although no peer is better",
    trap: "own",
    file: "src/member/leadership/linkProbes.ts",
    find: "large: this.largeReachesQuorum",
    replace: "large: true",
    focus: onlyScenario("allLinksDropLargeFrames"),
  },
  {
    name: "a leader with a slow disk keeps its leadership",
    trap: "own",
    file: "src/member/leadership/transferRules.ts",
    find: "    this.#compareDisk(sample);\n",
    replace: "",
    focus: onlyScenario("leaderDiskSlow"),
  },
  {
    name: "a slow disk is not compared with the others",
    trap: "own",
    file: "src/member/leadership/transferRules.ts",
    find: "isMuchWorse(diskMs, commitMs)",
    replace: "isMuchWorse(diskMs, 0)",
    focus: onlyScenario("allDisksSlow"),
  },
  {
    name: "one slow sync transfers leadership",
    trap: "own",
    file: "src/member/leadership/transferRules.ts",
    find: "if (isPersistent && this.#slowSamples >= slowSamplesMin) ",
    replace: "",
    focus: onlyScenario("leaderDiskStallsOnce"),
  },
  {
    name: "a leader with a hung disk keeps its leadership",
    trap: "own",
    file: "src/raft/leader.ts",
    find: "core.diskStalls && core.log.commit > core.durability.index",
    replace: "false",
    focus: onlyScenario("leaderDiskHangs"),
  },
  {
    name: "followers do not measure their links",
    trap: "own",
    file: "src/member/leadership/linkProbes.ts",
    find: "    if (isFromLeader) this.request({ large });\n",
    replace: "",
    focus: onlyScenario("leaderLinksFlap"),
  },
  {
    name: "slow links are not compared with the others",
    trap: "own",
    file: "src/member/leadership/transferRules.ts",
    find: "isMuchWorse(ms, delayMs)",
    replace: "isMuchWorse(ms, 0)",
    focus: onlyScenario("allLinksSlow"),
  },
  {
    name: "a brief outage transfers leadership",
    trap: "own",
    file: "src/member/leadership/transferRules.ts",
    find: "slow[0] === true && slow.filter(Boolean).length >= slowPeriodsMin",
    replace: "slow.includes(true)",
    focus: onlyScenario("leaderLinksFlapTwice"),
  },
  {
    name: "a busy event loop counts as a slow link",
    trap: "own",
    file: "src/member/leadership/transferRules.ts",
    find: "worseFactor * lateMs + transmitMs",
    replace: "transmitMs",
    focus: onlyScenario("leaderOverloaded"),
  },
  {
    name: "a member's clients wait for its slow disk",
    trap: "own",
    file: "src/raft/node.ts",
    find: "appliesEarly ? log.commit : this.#committedLast()",
    replace: "this.#committedLast()",
    focus: onlyScenario("leaderDiskSlow"),
  },
];
