// Keeps the job of `lock` from running without its lock: this process outlives the signals that the
// job may survive, passes on those that ask it to stop, and then waits for all of its processes.

import type { ChildProcess } from "node:child_process";
import { setImmediate as afterTurn, setTimeout as sleep } from "node:timers/promises";
import { Failure } from "../../admin/failure.ts";
import { stringToBytes } from "../../admin/text/byteStrings.ts";
import { toLatin1 } from "../../base/bytes.ts";
import { ignoresHangup } from "./hangup.ts";
import { announceJob, spawnGuard } from "./jobGuard.ts";
import { type FirstProcess, identityOf, type JobMarks, JobProcesses } from "./jobProcesses.ts";
import { findProcess, findSessionId, type ListedProcess, listProcesses } from "./processList.ts";
import { sendSignal } from "./processTree.ts";
import { decideSignal } from "./signalDecision.ts";
import { endBySignalAtExit } from "./signalExit.ts";
import {
  findRecipients,
  isStopSignal,
  type Recipients,
  type StopSignal,
  spawnInGroup,
  Witness,
} from "./signalWitnesses.ts";

/**
 * The signals that would end this process. Node.js ignores SIGPIPE and SIGXFSZ, and cannot catch
 * real-time signals. After a fault such as SIGSEGV, a listener would repeat the instruction for ever.
 */
const caughtSignals: readonly NodeJS.Signals[] = [
  "SIGHUP",
  "SIGINT",
  "SIGQUIT",
  "SIGABRT",
  "SIGUSR1",
  "SIGUSR2",
  "SIGALRM",
  "SIGTERM",
  "SIGSTKFLT",
  "SIGXCPU",
  "SIGVTALRM",
  "SIGPROF",
  "SIGIO",
  "SIGPWR",
  "SIGSYS",
];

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
  /** That of the lock, in seconds. */
  readonly ttl: number;
  /** Sends SIGTERM to the job's processes, of which only the first is then awaited. */
  readonly stop?: AbortSignal | undefined;
}

export class Supervision {
  readonly #marks: JobMarks;
  readonly #stop: AbortSignal | undefined;
  readonly #ttl: number;
  readonly #ignoresHangup = ignoresHangup();

  #child: ChildProcess | undefined;
  #first: FirstProcess | undefined;
  #processes: JobProcesses;

  /** Both are replaced for each signal. The witness exists only while the job is supervised. */
  #guard: Witness;
  #witness: Witness | undefined;
  #hasGuardActed = false;

  readonly #received = new Set<NodeJS.Signals>();
  /** Each kind of signal is passed on once. */
  readonly #handled = new Set<StopSignal>();
  /** The latest decision about a signal, and the recipients that it waits for. */
  #decision: Promise<void> | undefined;
  #recipients: Promise<Recipients> | undefined;
  #hasReceived: (listed: ListedProcess) => boolean = () => false;

  /** The listeners remain, so that no signal prevents the release of the lock either. */
  constructor({ variables, ttl, stop }: SupervisionOptions) {
    const entries = Object.entries(variables).map(([name, value]) => `${name}=${value}`);
    this.#marks = {
      variables: entries.map((entry) => toLatin1(stringToBytes(entry))),
      sessionId: findSessionId(),
    };
    this.#stop = stop;
    this.#ttl = ttl;
    this.#guard = new Witness(this.#spawnGuard);
    this.#processes = new JobProcesses(this.#marks, undefined);
    for (const signal of caughtSignals) process.on(signal, () => this.#onSignal(signal));
  }

  /** Must be called in the turn in which this was created and the child was spawned. */
  watch(child: ChildProcess): void {
    if (child.pid === undefined) return;

    this.#child = child;
    this.#first = { pid: child.pid, start: findProcess(child.pid)?.start };
    this.#processes = new JobProcesses(this.#marks, this.#first);
    announceJob(this.#guard.child, this.#first);
    // An earlier witness could receive a signal that the child has missed.
    this.#witness = new Witness(spawnInGroup);
    this.#stop?.addEventListener("abort", this.#onStop);
  }

  /** Call it when the child has exited. After a signal, it waits for the other processes. */
  async finish(): Promise<void> {
    // The child's exit can be reported before the signal that has caused it.
    await afterTurn();
    const signal = this.#child?.signalCode ?? undefined;
    if (signal !== undefined && caughtSignals.includes(signal)) await sleep(senderMsMax);
    await this.#decision;
    if (signal !== undefined || this.#handled.size > 0) await this.#waitForRemaining();

    const witness = this.#witness;
    this.#witness = undefined;
    this.#stop?.removeEventListener("abort", this.#onStop);
    await Promise.all([this.#guard.dismiss(), witness?.dismiss()]);

    if (this.#hasGuardActed) throw new Failure("the command was stopped, since lock was suspended");
    if (signal !== undefined && this.#received.has(signal)) throw endBySignalAtExit(signal);
  }

  readonly #spawnGuard = (): ChildProcess => {
    const guard = spawnGuard(this.#marks, this.#ttl);
    if (this.#first !== undefined) announceJob(guard, this.#first);
    return guard.on("exit", (code) => {
      if (code === 0) this.#hasGuardActed = true;
    });
  };

  readonly #onStop = async (): Promise<void> => {
    await this.#guard.dismiss();
    if (!this.#hasGuardActed) this.#processes.terminate();
  };

  #onSignal(signal: NodeJS.Signals): void {
    this.#received.add(signal);
    if (!isStopSignal(signal) || this.#witness === undefined) return;

    // The sender may end a parent, after which its children are harder to find.
    this.#processes.findRoots();
    this.#recipients ??= this.#findRecipients();
    this.#decision = this.#recipients.then((recipients) => this.#handle(signal, recipients));
  }

  async #findRecipients(): Promise<Recipients> {
    await sleep(senderMsMax);
    this.#recipients = undefined;
    if (this.#witness === undefined) return "self";

    const recipients = findRecipients(this.#witness, this.#guard);
    this.#witness = new Witness(spawnInGroup);
    this.#guard = new Witness(this.#spawnGuard);
    return await recipients;
  }

  #handle(signal: StopSignal, recipients: Recipients): void {
    const all = listProcesses();
    const isChildAlive = this.#child?.exitCode === null && this.#child.signalCode === null;
    const childPid = isChildAlive ? this.#child?.pid : undefined;
    const ownGroupId = all.find(({ pid }) => pid === process.pid)?.groupId;
    const { action, hasReceived } = decideSignal({
      signal,
      recipients,
      isRepeated: this.#handled.has(signal),
      ignoresHangup: this.#ignoresHangup,
      ownGroupId,
      child: all.find(({ pid }) => pid === childPid),
    });
    if (action === "ignore") return;

    this.#handled.add(signal);
    this.#hasReceived = hasReceived;
    // This finds the children of an ended parent even if their variables are unknown.
    const isOrphan = ({ pid, parentPid, groupId }: ListedProcess): boolean =>
      parentPid === initPid && groupId === ownGroupId && pid !== this.#witness?.child?.pid;
    this.#processes.findRoots(all, recipients === "self" ? undefined : isOrphan);

    // If the method kill is not permitted, it reports that as a failure of the child.
    if (action === "passOn" && childPid !== undefined) sendSignal(childPid, signal);
  }

  /** A shell that is ended by a signal leaves its current command running. */
  async #waitForRemaining(): Promise<void> {
    const delayMs = this.#child?.signalCode === null ? passedOnMsMax : 0;
    const signalAtMs = performance.now() + delayMs;
    const signalled = new Set<string>();

    while (!this.#stop?.aborted) {
      const roots = this.#processes.findRoots();
      if (roots.length === 0) return;

      const isDue = this.#handled.size > 0 && performance.now() >= signalAtMs;
      for (const root of isDue ? roots : []) {
        if (this.#hasReceived(root) || signalled.has(identityOf(root))) continue;
        signalled.add(identityOf(root));
        sendSignal(root.pid, "SIGTERM");
      }
      await sleep(pollMs);
    }
  }
}
