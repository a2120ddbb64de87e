// Stops a program as if the signal for this process had been sent to the program instead, and then
// waits for all of its processes. A second signal often means to give up at once, so a process that
// has received the signal from its sender gets no other.

import type { ChildProcess } from "node:child_process";
import { constants } from "node:os";
import { setImmediate as afterTurn, setTimeout as sleep } from "node:timers/promises";
import { stringToBytes } from "../../admin/text/byteStrings.ts";
import { toLatin1 } from "../../base/bytes.ts";
import { ignoresHangup } from "./hangup.ts";
import { findProcess, type ListedProcess, listProcesses, readVariables } from "./processList.ts";
import { sendSignal, terminateTree } from "./processTree.ts";
import { type Recipients, SignalWitnesses, witnessedSignals } from "./signalWitnesses.ts";

type StopSignal = (typeof witnessedSignals)[number];

/** A sender that signals one process after another has finished within this time. */
const senderMsMax = 250;
/**
 * A program that handles the signal and exits may have passed it on. The processes that it leaves
 * get SIGTERM only after this time, which is half of what Docker and supervisord allow.
 */
const passedOnMsMax = 5_000;
const pollMs = 100;
const initPid = 1;

export interface SupervisionOptions {
  /** Variables that only this program and its descendants have. */
  readonly variables: Readonly<Record<string, string>>;
  /** Sends SIGTERM to the remaining processes, and ends the wait for them. */
  readonly stop?: AbortSignal | undefined;
}

/** A later process can have the same PID. */
const identityOf = ({ pid, start }: ListedProcess): string => `${pid} ${start}`;

export class Supervision {
  readonly #child: ChildProcess;
  readonly #stop: AbortSignal | undefined;
  readonly #variables: readonly string[];
  readonly #childStart: number;
  readonly #ignoresHangup = ignoresHangup();

  #witnesses = new SignalWitnesses();
  /** Each kind of signal is passed on once. */
  readonly #handled = new Set<StopSignal>();
  /** The latest decision about a signal, and the recipients that it waits for. */
  #decision: Promise<void> | undefined;
  #recipients: Promise<Recipients> | undefined;

  /** The identities of the program's processes when they were last listed. */
  #known: ReadonlySet<string> = new Set();
  /** Whether the sender of the last signal has reached a process, or else the one that started it. */
  #hasReceived: (listed: ListedProcess) => boolean = () => false;

  /** Must be called in the turn in which the child is spawned. */
  constructor(child: ChildProcess, { variables, stop }: SupervisionOptions) {
    this.#child = child;
    this.#stop = stop;
    this.#variables = Object.entries(variables).map(([name, value]) =>
      toLatin1(stringToBytes(`${name}=${value}`)),
    );
    this.#childStart = findProcess(child.pid ?? 0)?.start ?? Number.POSITIVE_INFINITY;
    for (const signal of witnessedSignals) process.on(signal, this.#onSignal);
  }

  /** Call it when the child has exited. After a signal, it waits for the other processes. */
  async finish(): Promise<void> {
    // The child's exit can be reported before the signal that has caused it.
    await afterTurn();
    const { signalCode } = this.#child;
    if (witnessedSignals.some((signal) => signal === signalCode)) await sleep(senderMsMax);
    await this.#decision;
    if (this.#handled.size > 0) await this.#waitForRemaining();

    for (const signal of witnessedSignals) process.off(signal, this.#onSignal);
    await this.#decision;
    await this.#witnesses[Symbol.asyncDispose]();
  }

  readonly #onSignal = (signal: StopSignal): void => {
    // The sender may end a parent, after which its children are harder to find.
    this.#listOwn(listProcesses());
    this.#recipients ??= this.#findRecipients();
    this.#decision = this.#recipients.then((recipients) => this.#passOn(signal, recipients));
  };

  async #findRecipients(): Promise<Recipients> {
    await sleep(senderMsMax);
    const witnesses = this.#witnesses;
    this.#witnesses = new SignalWitnesses();
    this.#recipients = undefined;
    return await witnesses.findRecipients();
  }

  #passOn(signal: StopSignal, recipients: Recipients): void {
    const isIgnored = signal === "SIGHUP" && this.#ignoresHangup;
    const isRepeated = this.#handled.has(signal);
    if (recipients === "self" && (isIgnored || isRepeated)) return;

    const all = listProcesses();
    const signalBit = 1 << (constants.signals[signal] - 1);
    const ignores = ({ ignoredSignals }: ListedProcess): boolean =>
      (ignoredSignals & signalBit) !== 0;

    // A program under nohup continues, and may later start processes that are to outlive it.
    const child = all.find(({ pid }) => pid === this.#child.pid && this.#isChildAlive());
    if (child !== undefined && ignores(child)) return;
    this.#handled.add(signal);

    const ownGroupId = all.find(({ pid }) => pid === process.pid)?.groupId;
    const isReached = (groupId: number | undefined): boolean =>
      recipients === "all" || (recipients === "group" && groupId === ownGroupId);

    // A shell starts background commands with SIGINT ignored.
    this.#hasReceived = (listed) => isReached(listed.groupId) && !ignores(listed);

    // This finds the children of an ended parent even if their variables are unknown.
    const isOrphan = ({ pid, parentPid, groupId }: ListedProcess): boolean =>
      parentPid === initPid && groupId === ownGroupId && !this.#witnesses.has(pid);
    this.#listOwn(all, recipients === "self" ? undefined : isOrphan);

    if (isIgnored || isRepeated || isReached(child?.groupId)) return;
    // If the method kill is not permitted, it reports that as a failure of the child.
    if (this.#child.pid !== undefined && this.#isChildAlive()) sendSignal(this.#child.pid, signal);
  }

  #isChildAlive(): boolean {
    return this.#child.exitCode === null && this.#child.signalCode === null;
  }

  /** A shell that is ended by a signal leaves its current command running. */
  async #waitForRemaining(): Promise<void> {
    const delayMs = this.#child.signalCode === null ? passedOnMsMax : 0;
    const signalAtMs = performance.now() + delayMs;
    const signalled = new Set<string>();

    for (;;) {
      const roots = selectRoots(this.#listOwn(listProcesses()));
      if (roots.length === 0) return;
      if (this.#stop?.aborted) {
        for (const { pid } of roots) terminateTree(pid);
        return;
      }

      for (const root of roots) {
        if (performance.now() < signalAtMs) break;
        if (this.#hasReceived(root) || signalled.has(identityOf(root))) continue;
        signalled.add(identityOf(root));
        sendSignal(root.pid, "SIGTERM");
      }
      await sleep(pollMs);
    }
  }

  /** Selects the living processes of the program, and remembers them. */
  #listOwn(
    all: readonly ListedProcess[],
    isOrphan: (listed: ListedProcess) => boolean = () => false,
  ): readonly ListedProcess[] {
    const sessionId = all.find(({ pid }) => pid === process.pid)?.sessionId;
    const isOwn = (listed: ListedProcess): boolean => {
      if (listed.pid === this.#child.pid && this.#isChildAlive()) return true;
      if (this.#known.has(identityOf(listed))) return true;
      if (listed.pid === process.pid || listed.start < this.#childStart) return false;
      // A daemon starts its own session.
      const mayBeOwn = sessionId !== undefined && listed.sessionId === sessionId;
      return (mayBeOwn && this.#hasVariables(listed)) || isOrphan(listed);
    };

    const children = Map.groupBy(all, ({ parentPid }) => parentPid);
    const own = new Set(all.filter(isOwn));
    for (const { pid } of own) {
      for (const child of children.get(pid) ?? []) own.add(child);
    }

    // Zombies remain for ever if this is the first process of a container.
    const living = [...own].filter(({ isZombie }) => !isZombie);
    this.#known = new Set(living.map(identityOf));
    return living;
  }

  #hasVariables({ pid }: ListedProcess): boolean {
    const entries = readVariables(pid);
    return this.#variables.every((entry) => entries.includes(entry));
  }
}

/** Selects the processes whose parents are not in the list. */
function selectRoots(processes: readonly ListedProcess[]): readonly ListedProcess[] {
  const pids = new Set(processes.map(({ pid }) => pid));
  return processes.filter(({ parentPid }) => !pids.has(parentPid));
}
