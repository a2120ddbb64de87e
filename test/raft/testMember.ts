// A member for tests: RaftNode, a log, and the steps of each Ready performed one by one.
import { assert } from "../../src/base/assert.ts";
import { LogIndex, type MemberId } from "../../src/base/brand.ts";
import type { Random } from "../../src/base/ports.ts";
import type { RaftConfig } from "../../src/raft/config.ts";
import type { Message } from "../../src/raft/message.ts";
import { RaftNode } from "../../src/raft/node.ts";
import type { PersistMark, Ready } from "../../src/raft/ready.ts";
import type { MemoryLog } from "./memoryLog.ts";

interface PendingWrite {
  readonly writes: boolean;
  readonly persist: PersistMark;
  readonly afterPersist: Message[];
}

export interface MemberHooks {
  send(message: Message): void;
  /** Sees every Ready after its messages were sent and its write begun. */
  onReady(ready: Ready): void;
}

export const defaults: Omit<RaftConfig, "id" | "applied"> = {
  electionTicksMin: 10,
  heartbeatTicks: 1,
  maxAppendBytes: 1024,
  inflightMax: 8,
  inflightBytesMax: 16 * 1024,
  uncommittedBytesMax: 64 * 1024,
  preVote: false,
  checkQuorum: false,
  readMode: "readIndex",
};

export class TestMember {
  readonly id: MemberId;
  readonly log: MemoryLog;
  readonly #hooks: MemberHooks;
  readonly #random: Random;
  readonly #pendingWrites: PendingWrite[] = [];
  node: RaftNode;

  constructor(
    parts: { id: MemberId; log: MemoryLog; random: Random; hooks: MemberHooks },
    config: Partial<RaftConfig> = {},
  ) {
    this.id = parts.id;
    this.log = parts.log;
    this.#random = parts.random;
    this.#hooks = parts.hooks;
    this.node = this.#boot(config);
  }

  /** The state machine begins at the snapshot and applies the rest again. */
  #boot(config: Partial<RaftConfig>): RaftNode {
    const applied = config.applied ?? LogIndex(this.log.firstIndex() - 1);
    return new RaftNode({ ...defaults, ...config, id: this.id, applied }, this.log, this.#random);
  }

  restart({ survivors, config }: { survivors: number; config: Partial<RaftConfig> }): void {
    this.log.crash(survivors);
    this.#pendingWrites.length = 0;
    this.node = this.#boot(config);
  }

  /** See `MemoryLog.damage`. */
  damage(terms: readonly number[], config: Partial<RaftConfig>): void {
    this.log.damage(terms);
    this.#pendingWrites.length = 0;
    this.node = this.#boot(config);
  }

  /** Handles every Ready; writes stay pending until `persist`. */
  pump(): void {
    while (this.node.hasReady()) this.#handleReady(this.node.ready());
  }

  get pendingWriteCount(): number {
    return this.#pendingWrites.length;
  }

  /** The oldest write is done. */
  persist(): void {
    const saved = this.#pendingWrites.shift();
    assert(saved !== undefined, "nothing to persist");
    if (saved.writes) this.log.complete();
    this.node.persisted(saved.persist);
    for (const message of saved.afterPersist) this.#sendAfterPersist(message);
  }

  #handleReady(ready: Ready): void {
    for (const message of ready.messages) this.#hooks.send(message);
    this.#save(ready);
    this.#hooks.onReady(ready);
    const applied = ready.committed.at(-1)?.index ?? ready.snapshot?.index;
    if (applied !== undefined) this.node.applied(applied);
    this.node.advance();
  }

  #save(ready: Ready): void {
    const { hardState, entries, snapshot, repair, repaired, persist, messagesAfterPersist } = ready;
    const fills = entries.length > 0 || snapshot !== undefined || repair !== undefined || repaired;
    const writes = hardState !== undefined || fills;
    assert(writes || !ready.mustSync, "a sync without a write");
    const commit = hardState?.commit ?? 0;
    assert(commit <= this.log.durableLast(), "a commit on disk before its entries");
    if (writes) this.log.write({ hardState, entries, snapshot, repair, repaired });
    const last = this.#pendingWrites.at(-1);
    if (writes) {
      this.#pendingWrites.push({ writes, persist, afterPersist: [...messagesAfterPersist] });
    } else if (last) {
      last.afterPersist.push(...messagesAfterPersist);
    } else {
      for (const message of messagesAfterPersist) this.#sendAfterPersist(message);
    }
  }

  /** Checks that the acknowledged entries or the granted vote are on disk. */
  #sendAfterPersist(message: Message): void {
    if (message.kind === "appendReply" && !message.rejected && message.term === this.node.term) {
      assert(message.index <= this.log.durableLast(), "acknowledged before it was durable");
    }
    if (message.kind === "voteReply" && message.granted && !message.pre) {
      const { term, vote } = this.log.durableHardState;
      assert(term > message.term || vote === message.to, "voted before it was durable");
      assert(this.log.durableRepair === undefined, "voted before the log was repaired");
    }
    this.#hooks.send(message);
  }
}
