// Finds out which other processes have received a signal, since Node.js does not name its sender.
// Two idle children stand for them: one in the process group of this process, and one outside it.

import { type ChildProcess, spawn } from "node:child_process";
import { attempt } from "../../base/attempt.ts";

const stopSignals = ["SIGINT", "SIGTERM", "SIGHUP"] as const;
export type StopSignal = (typeof stopSignals)[number];

export const isStopSignal = (signal: NodeJS.Signals | null): signal is StopSignal =>
  stopSignals.some((one) => one === signal);

/** A terminal and timeout signal the process group, and systemd signals all processes. */
export type Recipients = "self" | "group" | "all";

/** The guard's first read may still be waiting, and one that times out can lose a line. */
const dismissal = "\n\n\n";

/** It ends with its input, also if this process is killed. */
export const spawnInGroup = (): ChildProcess =>
  spawn("cat", { stdio: ["pipe", "ignore", "ignore"] });

/** Dismisses the witnesses. Without the program cat, the result is always "self". */
export async function findRecipients(inGroup: Witness, outside: Witness): Promise<Recipients> {
  await Promise.all([inGroup.dismiss(), outside.dismiss()]);
  if (!inGroup.wasSignalled) return "self";
  return outside.wasSignalled ? "all" : "group";
}

export class Witness {
  /** Final once it is dismissed. A signal that is still pending precedes the dismissal. */
  wasSignalled = false;
  child: ChildProcess | undefined;

  readonly #spawnChild: () => ChildProcess;
  readonly #ended = Promise.withResolvers<void>();
  #isDismissed = false;

  constructor(spawnChild: () => ChildProcess) {
    this.#spawnChild = spawnChild;
    this.#start();
  }

  /** Waits for its exit, because the first process of many containers reaps no orphans. */
  async dismiss(): Promise<void> {
    this.#isDismissed = true;
    this.child?.stdin?.end(dismissal);
    // A process that could not be started has no ID, and the signal would go to our own group.
    if (this.child?.pid !== undefined) this.child.kill("SIGCONT");
    await this.#ended.promise;
  }

  #start(): void {
    // Node.js throws some failures of the start, such as ENOMEM, and emits the others.
    this.child = attempt(this.#spawnChild);
    if (this.child === undefined) this.#ended.resolve();
    this.child?.on("error", () => this.#ended.resolve());
    this.child?.stdin?.on("error", () => {});

    this.child?.on("exit", (_code, signal) => {
      if (isStopSignal(signal)) this.wasSignalled = true;
      if (signal !== null && !this.#isDismissed) this.#start();
      else this.#ended.resolve();
    });
  }
}
