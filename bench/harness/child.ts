// A child process that keeps what it printed, so that every failure can show it.
import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { createInterface } from "node:readline";

/** Lines kept for a failure message; older ones are dropped. */
const keptLinesMax = 400;
/** The time allowed for an exit after SIGTERM. A member that relays for peers may need 30 s. */
const stopTimeoutMs = 45_000;

/** Changes to the inherited environment; undefined removes a variable. */
export type Environment = Readonly<Record<string, string | undefined>>;

interface ChildOptions {
  readonly command: string;
  readonly args: readonly string[];
  readonly env?: Environment;
  /** Opens Node's channel for messages; see `ask`. */
  readonly hasChannel?: boolean;
}

interface LineWait {
  readonly pattern: RegExp;
  readonly timeoutMs: number;
  /** What it means that the line is missing, such as "member m1 did not start". */
  readonly failure?: string;
}

export class Child {
  readonly #process: ChildProcess;
  readonly #title: string;
  readonly #lines: string[] = [];
  readonly #listeners = new Set<(line: string) => void>();
  readonly #killOnExit = () => this.#process.kill("SIGKILL");
  #exit: string | undefined;

  constructor({ command, args, env = {}, hasChannel }: ChildOptions) {
    this.#title = [command, ...args].join(" ");
    this.#process = spawn(command, args, {
      env: { ...process.env, ...env },
      stdio: hasChannel ? ["ignore", "pipe", "pipe", "ipc"] : ["ignore", "pipe", "pipe"],
    });

    for (const stream of [this.#process.stdout, this.#process.stderr]) {
      if (stream) createInterface({ input: stream }).on("line", (line) => this.#onLine(line));
    }
    this.#process.on("error", (error) => this.#onExit(`could not start: ${error.message}`));
    // "close" comes after the last line, "exit" may come before it.
    this.#process.on("close", (code, signal) => this.#onExit(`ended with ${signal ?? code}`));

    process.setMaxListeners(process.getMaxListeners() + 1);
    // The child must be killed before temporary directories are removed.
    process.prependListener("exit", this.#killOnExit);
  }

  get pid(): number {
    return this.#process.pid ?? 0;
  }

  get running(): boolean {
    return this.#exit === undefined;
  }

  /** The text "ended with" and the exit code or signal; undefined while the process runs. */
  get ending(): string | undefined {
    return this.#exit;
  }

  /** The most recent lines of stdout and stderr. */
  get output(): string {
    return this.#lines.join("\n");
  }

  /** Waits for the first line that matches, which may have been printed before this call. */
  line(wait: LineWait): Promise<RegExpExecArray> {
    const { pattern, timeoutMs, failure = `the process did not print "${pattern.source}"` } = wait;
    return new Promise((resolve, reject) => {
      const finish = (act: () => void) => {
        clearTimeout(deadline);
        this.#listeners.delete(onLine);
        this.#process.off("close", onClose);
        this.#process.off("error", onClose);
        act();
      };
      const onLine = (line: string) => {
        const match = pattern.exec(line);
        if (match) finish(() => resolve(match));
      };
      const fail = (what: string) => finish(() => reject(this.#failure(what)));
      const onClose = () => fail(failure);

      const deadline = setTimeout(() => fail(`${failure} within ${timeoutMs / 1000} s`), timeoutMs);
      this.#listeners.add(onLine);
      this.#process.on("close", onClose);
      this.#process.on("error", onClose);

      for (const line of [...this.#lines]) onLine(line);
      if (!this.running) onClose();
    });
  }

  /** Sends a message over the channel. @returns the next message of the process. */
  async ask(message: object, timeoutMs: number): Promise<unknown> {
    const done = new AbortController();
    const timer = setTimeout(() => done.abort(), timeoutMs);
    const onClose = () => done.abort();
    this.#process.once("close", onClose);

    try {
      const reply = once(this.#process, "message", { signal: done.signal });
      this.#process.send(message, (error) => {
        if (error) done.abort();
      });
      return (await reply)[0];
    } catch {
      throw new Error(`process ${this.pid} did not respond; ${this.#exit ?? "still running"}`);
    } finally {
      clearTimeout(timer);
      this.#process.off("close", onClose);
    }
  }

  /** @returns `ending`, once it has exited. @throws when it does not in time. */
  async ended({ timeoutMs }: { readonly timeoutMs: number }): Promise<string> {
    if (this.#exit === undefined) {
      await once(this.#process, "close", { signal: AbortSignal.timeout(timeoutMs) }).catch(() => {
        throw this.#failure(`the process did not exit within ${timeoutMs} ms`);
      });
    }
    return this.#exit ?? "";
  }

  /** Sends SIGTERM and waits. @throws if the process does not exit in time, after killing it. */
  async stop(): Promise<void> {
    if (!this.running) return;

    const closed = once(this.#process, "close", { signal: AbortSignal.timeout(stopTimeoutMs) });
    this.#process.kill("SIGTERM");
    try {
      await closed;
    } catch {
      await this.kill9();
      throw this.#failure(`the process did not exit within ${stopTimeoutMs} ms of SIGTERM`);
    }
  }

  async kill9(): Promise<void> {
    if (!this.running) return;

    const closed = once(this.#process, "close");
    this.#process.kill("SIGKILL");
    await closed;
  }

  #onLine(line: string): void {
    this.#lines.push(line);
    if (this.#lines.length > keptLinesMax) this.#lines.shift();
    for (const listener of [...this.#listeners]) listener(line);
  }

  #onExit(how: string): void {
    this.#exit ??= how;
    process.off("exit", this.#killOnExit);
  }

  #failure(what: string): Error {
    const state = this.#exit ?? "still running";
    return new Error(`${what} (${state})\n${this.#title}\nIt printed:\n${this.output}`);
  }
}
