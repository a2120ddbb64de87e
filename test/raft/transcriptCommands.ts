// The commands of Raft transcripts, each with an example.
import { LogIndex, MemberId } from "../../src/base/brand.ts";
import type { RaftConfig } from "../../src/raft/config.ts";
import { describeMembership } from "../../src/raft/describe.ts";
import type { MembershipChange } from "../../src/raft/membership.ts";
import type { Message } from "../../src/raft/message.ts";
import type { Command } from "../support/transcript.ts";
import { parseCommand } from "../support/transcript.ts";
import { ManualCluster, type StartState } from "./manualCluster.ts";

type Action = (cluster: ManualCluster, command: Command) => void;
type Query = (cluster: ManualCluster, command: Command) => readonly string[];

/** Commands whose only output is the cluster's events. */
const actions: Readonly<Record<string, Action>> = {
  // campaign 1
  campaign: (cluster, { words }) => cluster.act(idAt(words, 0), ({ node }) => node.campaign()),
  // tick 1 10 | tick all 3
  tick: (cluster, { words }) => cluster.tick(idsAt(cluster, words[0]), Number(words[1] ?? 1)),
  // elect 1: campaign and settle, without output
  elect: (cluster, { words }) => cluster.elect(idAt(words, 0)),
  // read 2 7: request id 7
  read: (cluster, { words }) =>
    cluster.act(idAt(words, 0), ({ node }) => node.readIndex(Number(words[1]))),
  // deliver | deliver 2 | deliver 1>2: only the messages now in transit
  deliver: (cluster, { words }) => cluster.deliver(messageFilter(words)),
  // settle | settle quietly: until no message is in transit
  settle,
  // hold 1, later persist 1, release 1: its writes wait to become durable
  hold: (cluster, { words }) => cluster.hold(idAt(words, 0)),
  persist: (cluster, { words }) => cluster.act(idAt(words, 0), (member) => member.persist()),
  release: (cluster, { words }) => cluster.release(idAt(words, 0)),
  // restart 1 survivors=1 preVote checkQuorum: survivors are writes that made it to the disk
  restart: (cluster, command) => {
    const survivors = Number(command.options.get("survivors") ?? 0);
    cluster.restart(idAt(command.words, 0), configOf(command), survivors);
  },
  // wipe 4: comes back without its disk
  wipe: (cluster, { words }) => cluster.wipe(idAt(words, 0)),
  // damage 3 1,1 | damage 3: comes back with entries of these terms, and knows that there were more
  damage: (cluster, { words }) =>
    cluster.damage(idAt(words, 0), words[1]?.split(",").map(Number) ?? []),
  // isolate 3 | heal
  isolate: (cluster, { words }) => cluster.isolate(words.map(toId)),
  heal: (cluster) => cluster.heal(),
  // transfer 1 2
  transfer: (cluster, { words }) =>
    cluster.act(idAt(words, 0), ({ node }) => node.transferLeadership(idAt(words, 1))),
  // compact 1 4: its log forgets entries up to 4
  compact,
};

/** Commands that also print a result. */
const queries: Readonly<Record<string, Query>> = {
  // propose 1 a b: two entries
  propose: (cluster, { words }) => {
    const result = cluster.propose(idAt(words, 0), ...words.slice(1));
    return result === "accepted" || result === "forwarded" ? [] : [`rejected: ${result}`];
  },
  // drop 1>2: what `deliver` would deliver, lost
  drop: (cluster, { words }) => [`dropped ${cluster.take(messageFilter(words)).length}`],
  // change 1 addVoter 4 | change 1 joint 1,2,4 learners=3
  change,
  // status | status 1
  status: (cluster, { words }) => idsAt(cluster, words[0]).map((id) => statusOf(cluster, id)),
  // log 1
  log: (cluster, { words }) => idsAt(cluster, words[0]).map((id) => logOf(cluster, id)),
  // peers 1: what a leader knows
  peers: (cluster, { words }) =>
    cluster
      .member(idAt(words, 0))
      .node.peers()
      .map(({ id, state, match }) => `${id} ${state} match=${match}`),
};

/** One scenario; `members` comes first. */
export function newInterpreter(): (line: string) => readonly string[] {
  let cluster = new ManualCluster();
  return (line) => {
    const command = parseCommand(line);
    if (command.verb === "members") {
      cluster = newCluster(command);
      return [];
    }
    const query = queries[command.verb];
    const act = actions[command.verb];
    if (!query && !act) throw new Error(`unknown command ${command.verb}`);
    act?.(cluster, command);
    const output = query?.(cluster, command) ?? [];
    return [...cluster.takeEvents(), ...output];
  };
}

/** members 3 preVote checkQuorum learners=4 log(1)=1,1,2 term(1)=3 commit(1)=2 snapshot(1)=2 */
function newCluster(command: Command): ManualCluster {
  const { words, options } = command;
  const cluster = new ManualCluster(configOf(command));
  const voters = Array.from({ length: Number(words[0]) }, (_, i) => MemberId(BigInt(i + 1)));
  const learners = listOf(options.get("learners"));
  const nonMembers = listOf(options.get("nonMembers"));
  for (const id of [...voters, ...learners, ...nonMembers]) {
    cluster.add(id, { voters, learners }, startOf(options, id));
  }
  return cluster;
}

function startOf(options: ReadonlyMap<string, string>, id: MemberId): StartState {
  const number = (name: string): number | undefined => {
    const text = options.get(`${name}(${id})`);
    return text === undefined ? undefined : Number(text);
  };
  const term = number("term");
  const terms = options.get(`log(${id})`)?.split(",").map(Number) ?? [];
  return {
    terms,
    ...(term === undefined ? {} : { term }),
    vote: MemberId(BigInt(number("vote") ?? 0)),
    commit: number("commit") ?? 0,
    snapshot: number("snapshot") ?? 0,
  };
}

function configOf({ words, options }: Command): Partial<RaftConfig> {
  const inflight = options.get("inflight");
  const appendBytes = options.get("appendBytes");
  return {
    ...(words.includes("preVote") ? { preVote: true } : {}),
    ...(words.includes("checkQuorum") ? { checkQuorum: true } : {}),
    ...(words.includes("lease") ? { readMode: "lease", checkQuorum: true } : {}),
    ...(inflight === undefined ? {} : { inflightMax: Number(inflight) }),
    ...(appendBytes === undefined ? {} : { maxAppendBytes: Number(appendBytes) }),
  };
}

function settle(cluster: ManualCluster, { words }: Command): void {
  cluster.settle();
  if (words[0] === "quietly") cluster.takeEvents();
}

function change(cluster: ManualCluster, { words, options }: Command): readonly string[] {
  let result = "";
  cluster.act(idAt(words, 0), ({ node }) => {
    result = node.proposeMembership(changeOf(words, options));
  });
  return [`change: ${result}`];
}

function changeOf(
  words: readonly string[],
  options: ReadonlyMap<string, string>,
): MembershipChange {
  const [, kind, ids] = words;
  if (kind === "joint") {
    return { kind, voters: listOf(ids), learners: listOf(options.get("learners")) };
  }
  if (kind === "addVoter" || kind === "addLearner" || kind === "promote" || kind === "remove") {
    return { kind, id: toId(ids ?? "0") };
  }
  throw new Error(`no change ${kind}`);
}

function compact(cluster: ManualCluster, { words }: Command): void {
  const { log, node } = cluster.member(idAt(words, 0));
  log.compact(LogIndex(Number(words[1])), node.membership);
}

function statusOf(cluster: ManualCluster, id: MemberId): string {
  const { node } = cluster.member(id);
  const { role, term, commit, applied, lastIndex } = node.status();
  const place = `commit=${commit} applied=${applied} last=${lastIndex}`;
  return `${id} ${role} term=${term} ${place} ${describeMembership(node.membership)}`;
}

function logOf(cluster: ManualCluster, id: MemberId): string {
  const first = cluster.member(id).log.firstIndex();
  return `${id} from ${first}: ${cluster.terms(id).join(",")}`;
}

const toId = (text: string): MemberId => MemberId(BigInt(text));

const idAt = (words: readonly string[], at: number): MemberId => toId(words[at] ?? "0");

const listOf = (text: string | undefined): readonly MemberId[] =>
  text === undefined ? [] : text.split(",").map(toId);

const idsAt = (cluster: ManualCluster, word: string | undefined): readonly MemberId[] =>
  word === undefined || word === "all" ? cluster.ids : listOf(word);

/** "2": to member 2; "1>2": from 1 to 2; no words: all messages. */
function messageFilter(words: readonly string[]): (message: Message) => boolean {
  if (words.length === 0) return () => true;
  const routes = words.map((word) => word.split(">"));
  return ({ from, to }) =>
    routes.some(([a, b]) => (b === undefined ? String(to) === a : `${from}>${to}` === `${a}>${b}`));
}
