// A virtual machine that runs one member, and can return to an image of its disk or of its memory
// too. The member is deterministic, so an image is the list of all its inputs, and a restore
// replays them.

import type { MemberId } from "../../../src/base/brand.ts";
import { silentLog } from "../../../src/base/ports.ts";
import { Prng } from "../../../src/base/prng.ts";
import { bootMember } from "../../../src/member/boot.ts";
import type { MemberEvent } from "../../../src/member/events.ts";
import type { Member } from "../../../src/member/member.ts";
import type { MemberInfo } from "../../../src/member/membership/memberInfo.ts";
import type { PeerLink } from "../../../src/member/peer/link.ts";
import { RelayLink } from "../../../src/member/peer/relay.ts";
import type { MemberSettings } from "../../../src/member/settings.ts";
import { engineWith } from "../../../src/simulator/storage/disk.ts";
import { RestoreMismatchError } from "../../../src/state/apply/restoredState.ts";
import type { TableRow } from "../../../src/storage/engine.ts";
import { MemoryBackend } from "../../../src/storage/memory/memoryBackend.ts";
import { MemoryLog } from "../../../src/storage/wal/memoryLog.ts";

export interface MachineParts {
  readonly id: MemberId;
  readonly members: readonly MemberInfo[];
  readonly settings: MemberSettings;
  /** The rows of its store before the first start. */
  readonly rows: readonly TableRow[];
  readonly nowMs: () => number;
  readonly send: (to: MemberId, frame: Uint8Array) => void;
}

export type Image = readonly { readonly atMs: number; readonly run: () => void }[];

interface Disk {
  readonly log: MemoryLog;
  readonly backend: MemoryBackend;
}

export class Machine {
  readonly id: MemberId;
  /** This is undefined while the machine is off, or after the member has stopped. */
  member: Member | undefined;

  #isReplaying = false;
  readonly #parts: MachineParts;
  #inputs: Image[number][] = [];
  #disk: Disk;
  #relay: RelayLink | undefined;
  #work: (() => void)[] = [];
  #nowMs = 0;

  constructor(parts: MachineParts) {
    this.id = parts.id;
    this.#parts = parts;
    this.#disk = this.#newDisk();
  }

  get image(): Image {
    return [...this.#inputs];
  }

  /** The member runs afterwards if it ran when the image was taken. */
  restore(image: Image): void {
    this.member = undefined;
    this.#disk = this.#newDisk();
    this.#inputs = [...image];

    this.#isReplaying = true;
    for (const input of image) this.#perform(input);
    this.#isReplaying = false;
  }

  powerOff(): void {
    this.#record(() => {
      const log = this.#disk.log.afterCrash();
      this.#disk = { log, backend: this.#disk.backend.afterCrash(log.base()) };
      this.member = undefined;
    });
  }

  boot(seed: number): void {
    this.#record(() => this.#boot(seed));
  }

  /** Everything that can change the member must go through this method. */
  act(action: (member: Member) => void): void {
    if (this.member === undefined) return;
    this.#record(() => {
      if (this.member !== undefined) action(this.member);
    });
  }

  handle(event: MemberEvent): void {
    this.act((member) => {
      if (event.kind === "tick") this.#relay?.tick();
      if (event.kind === "frame") this.#relay?.receive(event.from, event.bytes);
      else member.handle(event);
    });
  }

  #record(run: () => void): void {
    const input = { atMs: this.#parts.nowMs(), run };
    this.#inputs.push(input);
    this.#perform(input);
  }

  #perform({ atMs, run }: Image[number]): void {
    this.#nowMs = atMs;
    run();
    while (this.member !== undefined && this.#work.length > 0) this.#work.shift()?.();
    this.#work = [];
  }

  #boot(seed: number): void {
    const { id, members, settings } = this.#parts;
    const clock = { nowMs: (): number => this.#nowMs };
    const link = new RelayLink(this.#directLink(), {
      self: id,
      clock,
      log: silentLog,
      timeoutTicks: settings.timing.electionTicks,
      logId: 0,
      accepts: () => true,
    });
    link.setPeers(members.map((one) => one.id).filter((peer) => peer !== id));
    link.onFrame = (from, bytes) => this.member?.handle({ kind: "frame", from, bytes });
    link.onRelayed = (peer) => this.member?.handle({ kind: "peerConnected", peer });
    this.#relay = link;

    const turn = (): void => this.member?.turn();
    const identity = { clusterId: 9n, id, incarnation: 1 + Math.floor(this.#nowMs), members };
    this.#work.push(turn);
    this.member = bootMember(
      { identity, settings },
      {
        clock,
        random: new Prng(seed),
        log: silentLog,
        link,
        raftLog: this.#disk.log,
        backend: this.#disk.backend,
        requestTurn: () => {
          if (!this.#work.includes(turn)) this.#work.push(turn);
        },
        fail: (error) => {
          if (!(error instanceof RestoreMismatchError)) throw error;
          this.member = undefined;
        },
      },
    );
  }

  #directLink(): PeerLink {
    const send = (to: MemberId, frame: Uint8Array): boolean => {
      if (!this.#isReplaying) this.#parts.send(to, Uint8Array.from(frame));
      return true;
    };
    return { send, sendBulk: send, onFrame: undefined, connected: () => true, close: () => {} };
  }

  #newDisk(): Disk {
    const { members, rows } = this.#parts;
    const selectIds = (isLearner: boolean): readonly MemberId[] =>
      members.filter((one) => one.isLearner === isLearner).map(({ id }) => id);
    const membership = { voters: selectIds(false), outgoing: [], learners: selectIds(true) };

    const defer = (run: () => void): void => {
      this.#work.push(run);
    };
    const backend = new MemoryBackend({ defer });
    backend.engine.adopt(engineWith(rows));
    return { log: new MemoryLog({ membership }), backend };
  }
}
