// Finds out which other processes have received a signal, since Node.js does not name its sender.
// Two idle children stand for them: one in the process group of this process, and one outside it.

import { type ChildProcess, spawn } from "node:child_process";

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
  readonly #child: ChildProcess;
  readonly #exited = Promise.withResolvers<NodeJS.Signals | null>();

  constructor({ detached }: { readonly detached: boolean }) {
    // It ends with its input, also if this process is killed.
    this.#child = spawn("cat", { detached, stdio: ["pipe", "ignore", "ignore"] });
    this.#child.on("error", () => this.#exited.resolve(null));
    this.#child.on("exit", (_code, signal) => this.#exited.resolve(signal));
  }

  get pid(): number | undefined {
    return this.#child.pid;
  }

  /** On a busy host, the signal may still be pending, but it precedes the end of the input. */
  async wasSignalled(): Promise<boolean> {
    this.end();
    return (await this.#exited.promise) !== null;
  }

  end(): void {
    this.#child.stdin?.destroy();
  }
}
