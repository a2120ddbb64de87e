// Finds out which other processes have received a signal, since Node.js does not name its sender.
// Two idle children stand for them: one in the process group of this process, and one outside it.

import { type ChildProcess, spawn } from "node:child_process";
import { attempt } from "../../base/attempt.ts";

const witnessedSignals = ["SIGINT", "SIGTERM", "SIGHUP"] as const;
export type StopSignal = (typeof witnessedSignals)[number];

export const isStopSignal = (signal: NodeJS.Signals | null): signal is StopSignal =>
  witnessedSignals.some((one) => one === signal);

/** A terminal and timeout signal the process group, and systemd signals all processes. */
export type Recipients = "self" | "group" | "all";

export class SignalWitnesses implements AsyncDisposable {
  readonly #inGroup = new Witness({ detached: false });
  readonly #outsideGroup = new Witness({ detached: true });

  /** Ends the witnesses. Without the program cat, the result is always "self". */
  async findRecipients(): Promise<Recipients> {
    const [isForGroup, isForAll] = await Promise.all([
      this.#inGroup.wasSignalled(),
      this.#outsideGroup.wasSignalled(),
    ]);
    if (!isForGroup) return "self";
    return isForAll ? "all" : "group";
  }

  has(pid: number): boolean {
    return pid === this.#inGroup.pid || pid === this.#outsideGroup.pid;
  }

  /** Waits for their exit, because the first process of many containers reaps no orphans. */
  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all([this.#inGroup.kill(), this.#outsideGroup.kill()]);
  }
}

class Witness {
  readonly #wasSignalled = Promise.withResolvers<boolean>();
  #child: ChildProcess | undefined;
  #isEnding = false;

  constructor({ detached }: { readonly detached: boolean }) {
    this.#child = this.#start(detached);
  }

  get pid(): number | undefined {
    return this.#child?.pid;
  }

  /** On a busy host, the signal may still be pending, but it precedes the end of the input. */
  async wasSignalled(): Promise<boolean> {
    this.#isEnding = true;
    this.#child?.stdin?.destroy();
    return await this.#wasSignalled.promise;
  }

  /** Also ends a witness that is suspended. */
  async kill(): Promise<void> {
    if (this.pid !== undefined) this.#child?.kill("SIGKILL");
    await this.wasSignalled();
  }

  #start(detached: boolean): ChildProcess | undefined {
    // It ends with its input, also if this process is killed.
    const child = attempt(() => spawn("cat", { detached, stdio: ["pipe", "ignore", "ignore"] }));
    // Node.js throws some failures of the start, such as ENOMEM, and emits the others.
    if (child === undefined) {
      this.#wasSignalled.resolve(false);
      return undefined;
    }

    child.on("error", () => this.#wasSignalled.resolve(false));
    child.on("exit", (_code, signal) => {
      const isWitnessed = isStopSignal(signal);
      // This process outlives other signals, such as the SIGUSR1 that rotates a program's logs.
      if (signal !== null && !isWitnessed && !this.#isEnding) this.#child = this.#start(detached);
      else this.#wasSignalled.resolve(isWitnessed);
    });
    return child;
  }
}
