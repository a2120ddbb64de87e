// A Raft cluster with manual message delivery and a transcript of all events.
import assert from "node:assert/strict";
import { LogIndex, type MemberId, noMember, Term } from "../../src/base/brand.ts";
import type { RaftConfig } from "../../src/raft/config.ts";
import { describeEntries, describeMessage, describeSnapshot } from "../../src/raft/describe.ts";
import type { Message } from "../../src/raft/message.ts";
import type { ProposeResult, ReadState, Ready } from "../../src/raft/ready.ts";
import type { Entry, Membership } from "../../src/raft/types.ts";
import { MemoryLog } from "./memoryLog.ts";
import { TestMember } from "./testMember.ts";

/** How a member starts: terms of its entries, then its hard state. */
export interface StartState {
  /** The term of each entry, from index 1 on. */
  readonly terms?: readonly number[];
  /** The current term. Default: that of the last entry. */
  readonly term?: number;
  readonly vote?: MemberId;
  readonly commit?: number;
  /** Entries up to here are in a snapshot. */
  readonly snapshot?: number;
}

/** The text of each entry that a `StartState` puts into a log. */
export const preloadedText = "..";

/** The event of a read that a member has confirmed. */
export const describeRead = (
  id: MemberId,
  { requestId, index }: { requestId: number; index: number },
): string => `${id} read ${requestId} at ${index}`;

export class ManualCluster {
  readonly #members = new Map<MemberId, TestMember>();
  readonly #config: Partial<RaftConfig>;
  /** Members whose writes wait for `persist`. */
  readonly #held = new Set<MemberId>();
  readonly #isolated = new Set<MemberId>();
  readonly #states = new Map<MemberId, string>();
  readonly #applied = new Map<MemberId, string[]>();
  readonly #confirmedReads = new Map<MemberId, readonly ReadState[]>();
  readonly #lostReads = new Map<MemberId, readonly number[]>();
  #network: Message[] = [];
  #events: string[] = [];

  constructor(config: Partial<RaftConfig> = {}) {
    this.#config = config;
  }

  add(
    id: MemberId,
    { voters, learners = [] }: { voters: readonly MemberId[]; learners?: readonly MemberId[] },
    start: StartState = {},
  ): void {
    const log = new MemoryLog(voters, learners);
    preload(log, start, { voters, outgoing: [], learners });
    const hooks = {
      send: (message: Message) => this.#send(message),
      onReady: (ready: Ready) => this.#onReady(id, ready),
    };
    // The election timeout grows with the ID, so that the lowest times out first.
    const random = { integer: (below: number) => Number(id - 1n) % below };
    this.#members.set(id, new TestMember({ id, log, random, hooks }, this.#config));
    this.#states.set(id, this.#stateOf(id));
  }

  get ids(): readonly MemberId[] {
    return [...this.#members.keys()];
  }

  get network(): readonly Message[] {
    return this.#network;
  }

  member(id: MemberId): TestMember {
    const member = this.#members.get(id);
    assert.ok(member, `no member ${id}`);
    return member;
  }

  /** Texts of normal entries a member applied, barriers left out. */
  applied(id: MemberId): readonly string[] {
    return this.#applied.get(id) ?? [];
  }

  /** All reads that a member has confirmed so far. */
  confirmedReads(id: MemberId): readonly ReadState[] {
    return this.#confirmedReads.get(id) ?? [];
  }

  /** The request IDs of all reads that a member has reported as lost so far. */
  lostReads(id: MemberId): readonly number[] {
    return this.#lostReads.get(id) ?? [];
  }

  terms(id: MemberId): readonly number[] {
    return this.member(id)
      .log.all()
      .map(({ term }) => term);
  }

  /** Runs an action on a member and processes the resulting Readys. */
  act(id: MemberId, action: (member: TestMember) => void): void {
    const member = this.member(id);
    action(member);
    this.#turn(member);
    const state = this.#stateOf(id);
    if (state === this.#states.get(id)) return;
    this.#states.set(id, state);
    this.#events.unshift(state);
  }

  /** @returns what happened since the last call. */
  takeEvents(): readonly string[] {
    const events = this.#events;
    this.#events = [];
    return events;
  }

  hold(id: MemberId): void {
    this.#held.add(id);
  }

  release(id: MemberId): void {
    this.#held.delete(id);
  }

  isolate(ids: readonly MemberId[]): void {
    for (const id of ids) this.#isolated.add(id);
  }

  heal(): void {
    this.#isolated.clear();
  }

  /** Removes the matching messages from the network. Default: all. */
  take(filter: (message: Message) => boolean = () => true): readonly Message[] {
    const taken = this.#network.filter(filter);
    this.#network = this.#network.filter((message) => !filter(message));
    return taken;
  }

  /** Loses all messages that are in the network. */
  dropMessages(): void {
    this.#network = [];
  }

  /** Delivers messages, in order, all of one member in one turn; @returns how many. */
  deliver(filter: (message: Message) => boolean = () => true): number {
    const messages = this.take(filter);
    for (const id of this.#members.keys()) {
      const mine = messages.filter(({ to }) => to === id);
      if (mine.length === 0) continue;
      const before = this.#events;
      this.#events = [];
      this.act(id, ({ node }) => {
        for (const message of mine) node.step(message);
      });
      this.#events = [...before, ...this.#events];
    }
    return messages.length;
  }

  settle(): void {
    for (let round = 0; round < 100; round++) {
      if (this.deliver() === 0) return;
    }
    assert.fail("the cluster never stops sending messages");
  }

  tick(ids: readonly MemberId[], count: number): void {
    for (let i = 0; i < count; i++) {
      for (const id of ids) this.act(id, ({ node }) => node.tick());
    }
  }

  /** Lets `id` win an election, everything delivered. */
  elect(id: MemberId): void {
    this.act(id, ({ node }) => node.campaign());
    this.settle();
    assert.equal(this.member(id).node.role, "leader", `${id} was not elected`);
    this.takeEvents();
  }

  propose(id: MemberId, ...texts: readonly string[]): ProposeResult {
    let result: ProposeResult = "noLeader";
    this.act(id, ({ node }) => {
      result = node.propose(texts.map((text) => Buffer.from(text)));
    });
    return result;
  }

  restart(id: MemberId, config: Partial<RaftConfig> = {}, survivors = 0): void {
    this.#applied.delete(id);
    const merged = { ...this.#config, ...config };
    this.act(id, (member) => member.restart({ survivors, config: merged }));
  }

  /** The member comes back with an earlier log of these terms. */
  damage(id: MemberId, terms: readonly number[]): void {
    this.#applied.delete(id);
    this.act(id, (member) => member.damage(terms, this.#config));
  }

  /** The member comes back under its id with nothing but the list of members. */
  wipe(id: MemberId): void {
    const { voters, learners } = this.member(id).node.membership;
    this.#applied.delete(id);
    this.add(id, { voters, learners });
  }

  #turn(member: TestMember): void {
    member.pump();
    while (member.pendingWriteCount > 0 && !this.#held.has(member.id)) {
      member.persist();
      member.pump();
    }
  }

  #send(message: Message): void {
    this.#events.push(describeMessage(message));
    if (this.#isolated.has(message.from) === this.#isolated.has(message.to)) {
      this.#network.push(message);
    } else {
      this.#events.push(`${this.#events.pop()} (lost)`);
    }
  }

  #onReady(id: MemberId, { committed, snapshot, readStates, readsLost }: Ready): void {
    if (snapshot) this.#events.push(`${id} installs ${describeSnapshot(snapshot)}`);
    if (committed.length > 0) this.#events.push(`${id} applies ${describeEntries(committed)}`);
    for (const read of readStates) this.#events.push(describeRead(id, read));
    for (const requestId of readsLost) this.#events.push(`${id} read ${requestId} lost`);

    this.#confirmedReads.set(id, [...this.confirmedReads(id), ...readStates]);
    this.#lostReads.set(id, [...this.lostReads(id), ...readsLost]);

    const texts = this.#applied.get(id) ?? [];
    for (const { data, kind } of committed) {
      if (kind === 0) texts.push(Buffer.from(data).toString());
    }
    this.#applied.set(id, texts);
  }

  #stateOf(id: MemberId): string {
    const { node } = this.member(id);
    const { role, term, vote, leader } = node.status();
    const repairing = node.isRepairing ? " repairing" : "";
    const leading = leader === noMember || leader === id ? "" : ` leader=${leader}`;
    return `${id} ${role} term=${term} vote=${vote === noMember ? "none" : vote}${leading}${repairing}`;
  }
}

const preloadedData = Buffer.from(preloadedText);

function preload(log: MemoryLog, start: StartState, membership: Membership): void {
  const { terms = [], commit = 0, vote = noMember, snapshot = 0 } = start;
  const term = Term(start.term ?? terms.at(-1) ?? 0);
  const entries: readonly Entry[] = terms.map((entryTerm, i) => ({
    term: Term(entryTerm),
    index: LogIndex(i + 1),
    kind: 0,
    data: preloadedData,
  }));
  const hardState = { term, vote, commit: LogIndex(Math.max(commit, snapshot)) };
  log.preload({ hardState, entries, snapshot: undefined });
  if (snapshot > 0) log.compact(LogIndex(snapshot), membership);
}
