// Finds out which other processes have received a signal, since Node.js does not name its sender.
// Two idle children stand for them: one in the process group of this process, and one outside it.

import { type ChildProcess, spawn } from "node:child_process";

export const witnessedSignals = ["SIGINT", "SIGTERM", "SIGHUP"] as const;

/** A terminal and timeout signal the process group, and systemd signals all processes. */
export type Recipients = "self" | "group" | "all";

export class SignalWitnesses implements Disposable {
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

  [Symbol.dispose](): void {
    this.#inGroup.end();
    this.#outsideGroup.end();
  }
}

class Witness {
  readonly #wasSignalled = Promise.withResolvers<boolean>();
  #child: ChildProcess;
  #isEnding = false;

  constructor({ detached }: { readonly detached: boolean }) {
    this.#child = this.#start(detached);
  }

  get pid(): number | undefined {
    return this.#child.pid;
  }

  /** On a busy host, the signal may still be pending, but it precedes the end of the input. */
  async wasSignalled(): Promise<boolean> {
    this.end();
    return await this.#wasSignalled.promise;
  }

  end(): void {
    this.#isEnding = true;
    this.#child.stdin?.destroy();
  }

  #start(detached: boolean): ChildProcess {
    // It ends with its input, also if this process is killed.
    const child = spawn("cat", { detached, stdio: ["pipe", "ignore", "ignore"] });
    child.on("error", () => this.#wasSignalled.resolve(false));
    child.on("exit", (_code, signal) => {
      const isWitnessed = witnessedSignals.some((one) => one === signal);
      // This process outlives other signals, such as the SIGUSR1 that rotates a program's logs.
      if (signal !== null && !isWitnessed && !this.#isEnding) this.#child = this.#start(detached);
      else this.#wasSignalled.resolve(isWitnessed);
    });
    return child;
  }
}
