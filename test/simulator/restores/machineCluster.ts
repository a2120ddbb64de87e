// A cluster of machines that can be restored, with a network and a client. Each put has a new key,
// so a member's keys in the order of their creation are its history.

import { MemberId, noLease } from "../../../src/base/brand.ts";
import { emptyBytes, utf8Bytes, utf8Text } from "../../../src/base/bytes.ts";
import type { Prng } from "../../../src/base/prng.ts";
import type { Overrides } from "../../../src/base/withDefaults.ts";
import { defaultTiming } from "../../../src/member/events.ts";
import { type MemberSettings, memberSettings } from "../../../src/member/settings.ts";
import { encodePutRequest } from "../../../src/protocol/proto/encodeRequests.ts";
import { Writer } from "../../../src/protocol/proto/writer.ts";
import { EventQueue } from "../../../src/simulator/eventQueue.ts";
import { CommandKind } from "../../../src/state/apply/command.ts";
import type { TableRow } from "../../../src/storage/engine.ts";
import { Machine } from "./machine.ts";

export interface MachineClusterOptions {
  readonly random: Prng;
  readonly voters: number;
  readonly learners?: number;
  readonly settingsOf?: (id: MemberId) => Overrides<MemberSettings>;
  readonly rowsOf?: (id: MemberId) => readonly TableRow[];
  /** The time that a frame takes; undefined if it is lost. Default: one millisecond. */
  readonly delayUsOf?: (from: MemberId, to: MemberId, frame: Uint8Array) => number | undefined;
}

const tickUs = defaultTiming.tickMs * 1_000;
const pollUs = 5_000;

export class MachineCluster {
  readonly queue = new EventQueue();
  readonly machines: readonly Machine[];
  /** A hook that runs after a machine has handled a tick or a frame. */
  afterEvent: (machine: Machine) => void = () => {};

  readonly #options: MachineClusterOptions;
  /** A token for each machine that is on, new at each start. Frames with an old token are lost. */
  readonly #periods = new Map<Machine, object>();
  #putCount = 0;

  constructor(options: MachineClusterOptions) {
    const { voters, learners = 0, settingsOf, rowsOf } = options;
    this.#options = options;

    const members = Array.from({ length: voters + learners }, (_, i) => {
      const id = MemberId(BigInt(i + 1));
      return { id, name: `m${id}`, peerUrls: [], clientUrls: [], isLearner: i >= voters };
    });
    this.machines = members.map(({ id }) => {
      const machine: Machine = new Machine({
        id,
        members,
        settings: memberSettings(settingsOf?.(id)),
        rows: rowsOf?.(id) ?? [],
        nowMs: () => this.queue.nowUs / 1_000,
        send: (to, frame) => this.#send(machine, to, frame),
      });
      return machine;
    });
  }

  get running(): readonly Machine[] {
    return this.machines.filter((one) => this.#periods.has(one) && one.member !== undefined);
  }

  get leader(): Machine | undefined {
    const termOf = ({ member }: Machine): number => member?.service.term ?? 0;
    const leaders = this.running.filter(
      ({ member }) => member?.internals.raftStatus.role === "leader",
    );
    return leaders.sort((a, b) => termOf(b) - termOf(a))[0];
  }

  /** Boots the machines, or resumes those that were restored with their memory. */
  start(...machines: readonly Machine[]): void {
    const { random } = this.#options;
    for (const machine of machines) {
      const peers = this.running;
      const period = {};
      this.#periods.set(machine, period);
      if (machine.member === undefined) machine.boot(random.integer(2 ** 32));

      for (const peer of peers) {
        for (const kind of ["peerDisconnected", "peerConnected"] as const) {
          peer.handle({ kind, peer: machine.id });
          machine.handle({ kind, peer: peer.id });
        }
      }
      this.#tickLater(machine, period, random.integer(tickUs));
    }
  }

  powerOff(...machines: readonly Machine[]): void {
    for (const machine of machines) {
      this.#periods.delete(machine);
      machine.powerOff();
    }
  }

  run(us: number): void {
    this.queue.runUntil(this.queue.nowUs + us);
  }

  /** @returns false if the condition has not become true in time. */
  runUntil(condition: () => boolean, usMax: number): boolean {
    for (let us = 0; us < usMax && !condition(); us += pollUs) this.run(pollUs);
    return condition();
  }

  /** @returns the key, if the put was acknowledged in time. */
  put(machine: Machine | undefined, usMax: number): string | undefined {
    this.#putCount++;
    const key = utf8Bytes(`key${this.#putCount}`);
    const flags = { prevKv: false, ignoreValue: false, ignoreLease: false };
    const body = encodePutRequest(new Writer(), {
      key,
      value: emptyBytes,
      lease: noLease,
      ...flags,
    });

    let result: string | undefined;
    const complete = (kind: string): void => {
      result = kind;
    };
    machine?.act(({ service }) =>
      service.propose(CommandKind.put, body, {
        onOutcome: ({ kind }) => complete(kind),
        onRejected: () => complete("rejected"),
      }),
    );

    this.runUntil(() => result !== undefined, usMax);
    return result === "put" ? utf8Text(key) : undefined;
  }

  /** The keys in the member's state, by revision. It works for a member that serves no data. */
  readHistory({ member }: Machine): readonly string[] {
    const keys: string[] = [];
    for (let number = 1; number <= this.#putCount; number++) {
      const key = `key${number}`;
      const store = member?.internals.applier.store;
      const version = store?.read.versionAt(key, store.revision);
      if (version !== undefined) keys[version.created - 2] = key;
    }
    return keys;
  }

  #send(from: Machine, id: MemberId, bytes: Uint8Array): void {
    const { delayUsOf = () => 1_000 } = this.#options;
    const to = this.machines[Number(id) - 1];
    const delayUs = delayUsOf(from.id, id, bytes);
    if (to === undefined || delayUs === undefined || !this.#periods.has(to)) return;

    const sender = this.#periods.get(from);
    const receiver = this.#periods.get(to);
    this.queue.after(delayUs, () => {
      if (sender !== this.#periods.get(from) || receiver !== this.#periods.get(to)) return;
      to.handle({ kind: "frame", from: from.id, bytes });
      this.afterEvent(to);
    });
  }

  #tickLater(machine: Machine, period: object, delayUs: number): void {
    this.queue.after(delayUs, () => {
      if (this.#periods.get(machine) !== period) return;
      this.#tickLater(machine, period, tickUs);
      machine.handle({ kind: "tick" });
      this.afterEvent(machine);
    });
  }
}
