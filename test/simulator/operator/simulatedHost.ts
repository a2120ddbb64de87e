// A simulated host: the disk of one member, and the member while it runs.

import type { MemberId } from "../../../src/base/brand.ts";
import { silentLog } from "../../../src/base/ports.ts";
import type { Prng } from "../../../src/base/prng.ts";
import { ExcludedError } from "../../../src/member/agreement/handshakes.ts";
import {
  bootMember,
  type LocalPorts,
  loadState,
  runForce,
  shortenLogForForce,
} from "../../../src/member/boot.ts";
import { defaultTiming, type MemberEvent } from "../../../src/member/events.ts";
import type { Member } from "../../../src/member/member.ts";
import { NotForcedError } from "../../../src/member/membership/forceAlone.ts";
import type { LinkInfo, MemberInfo } from "../../../src/member/membership/memberInfo.ts";
import type { PeerLink } from "../../../src/member/peer/link.ts";
import { memberSettings } from "../../../src/member/settings.ts";
import type { EventQueue } from "../../../src/simulator/eventQueue.ts";
import { RestoreMismatchError } from "../../../src/state/apply/restoredState.ts";
import type { MemoryBackend } from "../../../src/storage/memory/memoryBackend.ts";
import type { MemoryLog } from "../../../src/storage/wal/memoryLog.ts";
import type { Exit } from "./hosts.ts";
import {
  checkForced,
  checkSuspended,
  readSurvivor,
  type SurvivorState,
  writeUntilPowerCut,
} from "./interruptedForce.ts";

export interface DataDirectory {
  readonly clusterId: bigint;
  readonly id: MemberId;
  readonly logId: number;
  readonly members: readonly MemberInfo[];
  readonly isImported: boolean;
  readonly peerLogIds: Map<MemberId, number>;
  log: MemoryLog;
  backend: MemoryBackend;
}

export type ForceEvent = "forceInterrupted" | "forceSuspended";

interface HostParts {
  readonly queue: EventQueue;
  readonly random: Prng;
  /** Whether the log is compacted after a few entries, so that members receive snapshots. */
  readonly compacts: boolean;
  readonly onForce: (event: ForceEvent) => void;
}

const tickUs = defaultTiming.tickMs * 1_000;
const frameUs = 500;

export class SimulatedHost {
  /** The name also serves as its peer URL. */
  readonly name: string;
  /** This is undefined while the disk is empty. */
  directory: DataDirectory | undefined;
  member: Member | undefined;
  /** Why the member has exited since its last start. */
  exit: Exit | undefined;
  /** The members that it dials. */
  links: readonly LinkInfo[] = [];
  readonly connections = new Map<MemberId, { readonly peer: SimulatedHost }>();

  readonly #parts: HostParts;
  #isTurnDue = false;
  /** The events that wait for a frozen host. It is undefined at other times. */
  #heldEvents: MemberEvent[] | undefined;

  constructor(name: string, parts: HostParts) {
    this.name = name;
    this.#parts = parts;
  }

  start(directory: DataDirectory, forceAlone: boolean): void {
    const { random, onForce } = this.#parts;
    const { id, log, backend } = directory;
    const survivor = forceAlone ? readSurvivor(id, log, backend.engine) : undefined;

    this.directory = directory;
    this.exit = undefined;
    this.links = [];
    try {
      this.member = this.#boot(directory, forceAlone, survivor);
      while (this.member === undefined) {
        onForce("forceInterrupted");
        this.stop();
        this.member = this.#boot(directory, forceAlone && random.oneIn(2), survivor);
      }
    } catch (error) {
      this.stop();
      this.exit = classifyExit(error);
      return;
    }

    if (survivor !== undefined) checkForced(this.member, survivor);
    this.#requestTurn();
    this.#tickLater(this.member, random.integer(tickUs));
  }

  /** @returns undefined if a force was interrupted. */
  #boot(
    directory: DataDirectory,
    forceAlone: boolean,
    survivor: SurvivorState | undefined,
  ): Member | undefined {
    const { queue, random, compacts, onForce } = this.#parts;
    const { clusterId, id, logId, members, isImported, backend } = directory;
    const attributes = { logId, name: this.name, clientUrls: [] };
    const incarnation = 1 + queue.nowUs;
    const identity = { clusterId, id, incarnation, members, attributes, isImported, forceAlone };
    const compaction = compacts ? { snapshotEntries: 4, catchUpEntries: 4 } : {};
    const config = { identity, settings: memberSettings({ compaction }) };
    const ports: LocalPorts = {
      clock: { nowMs: () => queue.nowUs / 1_000 },
      random,
      log: silentLog,
      raftLog: directory.log,
      backend,
      peerLogIds: directory.peerLogIds,
      requestTurn: () => this.#requestTurn(),
      onLinks: (links) => this.#updateLinks(links),
      onRemoved: () => this.#exitSoon("removed"),
      fail: (error) => this.#exitSoon(classifyExit(error)),
    };

    const loaded = loadState(config, ports);
    const writes = runForce(config, ports, loaded);
    const isComplete = writeUntilPowerCut(writes, backend.engine, random, {
      shortenLog: () => shortenLogForForce(config, ports, loaded),
      serveReads: () => {
        onForce("forceSuspended");
        checkSuspended(config, ports, loaded, survivor);
      },
    });
    if (!isComplete) return undefined;
    return bootMember(config, { ...ports, link: this.#link(id) }, loaded);
  }

  /** Cuts the power. */
  stop(): void {
    const { directory } = this;
    this.member = undefined;
    this.#heldEvents = undefined;
    for (const id of [...this.connections.keys()]) this.#disconnect(id);

    if (directory === undefined) return;
    directory.log = directory.log.afterCrash();
    directory.backend = directory.backend.afterCrash(directory.log.base());
  }

  get isFrozen(): boolean {
    return this.#heldEvents !== undefined;
  }

  freeze(): void {
    if (this.member !== undefined) this.#heldEvents ??= [];
  }

  unfreeze(): void {
    const events = this.#heldEvents ?? [];
    this.#heldEvents = undefined;
    for (const event of events) this.handle(event);
    this.#requestTurn();
  }

  handle(event: MemberEvent): void {
    if (this.exit !== undefined) return;
    if (this.#heldEvents === undefined) this.member?.handle(event);
    else if (event.kind !== "tick") this.#heldEvents.push(event);
  }

  #link(self: MemberId): PeerLink {
    const send = (to: MemberId, frame: Uint8Array): boolean => {
      const connection = this.connections.get(to);
      if (connection === undefined) return false;

      const bytes = Uint8Array.from(frame);
      const incoming = connection.peer.connections.get(self);
      this.#parts.queue.after(frameUs, () => {
        if (connection.peer.connections.get(self) === incoming) {
          connection.peer.handle({ kind: "frame", from: self, bytes });
        }
      });
      return true;
    };

    const connected = (peer: MemberId): boolean => this.connections.has(peer);
    return { send, sendBulk: send, connected, onFrame: undefined, close: () => {} };
  }

  /** Closes the connections of former members. One that is not listed yet stays connected. */
  #updateLinks(links: readonly LinkInfo[]): void {
    const former = this.links.filter(({ id }) => !links.some((link) => link.id === id));
    this.links = links;
    for (const { id } of former) this.#disconnect(id);
  }

  #disconnect(id: MemberId): void {
    const peer = this.connections.get(id)?.peer;
    const self = this.directory?.id;
    if (peer === undefined || self === undefined) return;

    this.connections.delete(id);
    peer.connections.delete(self);
    peer.handle({ kind: "peerDisconnected", peer: self });
  }

  #exitSoon(exit: Exit): void {
    const { member } = this;
    this.exit ??= exit;
    this.#parts.queue.after(0, () => {
      if (this.member === member) this.stop();
    });
  }

  #requestTurn(): void {
    if (this.#isTurnDue) return;
    this.#isTurnDue = true;
    this.#parts.queue.after(0, () => {
      this.#isTurnDue = false;
      if (this.exit === undefined && !this.isFrozen) this.member?.turn();
    });
  }

  #tickLater(member: Member, delayUs: number): void {
    this.#parts.queue.after(delayUs, () => {
      if (this.member !== member) return;
      this.#tickLater(member, tickUs);
      this.handle({ kind: "tick" });
    });
  }
}

/** @throws the error, unless it is one that tells the operator what to do. */
function classifyExit(error: unknown): Exit {
  if (error instanceof ExcludedError) return error.reason;
  if (error instanceof RestoreMismatchError) return "otherFile";
  if (error instanceof NotForcedError) return "refused";
  throw error;
}
