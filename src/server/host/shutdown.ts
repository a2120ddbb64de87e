import type { EventLoop } from "./eventLoop.ts";
import { isEnvironmentError, messageOf } from "./failure.ts";
import { isPermanent } from "./permanent.ts";
import type { HostResources } from "./resources.ts";

/** Time for open calls when the member stops in order. */
const graceMs = 500;
/** Longest wait for another leader and for the outcome of open calls, before the member stops. */
const handOverMsMax = 1_000;

export class Shutdown {
  readonly #host: HostResources;
  readonly #loop: EventLoop;
  readonly #exit: (code: number) => void;
  #isStopping = false;
  #isClosed = false;
  #isRemoved = false;

  constructor(host: HostResources, loop: EventLoop, exit: (code: number) => void) {
    this.#host = host;
    this.#loop = loop;
    this.#exit = exit;
  }

  get hasBegun(): boolean {
    return this.#isStopping || this.#isClosed;
  }

  get isClosed(): boolean {
    return this.#isClosed;
  }

  /** Stops the member after an unexpected error, since its state can no longer be trusted. */
  crash(error: unknown): void {
    this.fail(error, { permanent: isPermanent(error, "run") });
  }

  /** Lets open calls finish, including the one that removed this member. */
  onRemoved(): void {
    if (this.#isClosed || this.#isRemoved) return;
    this.#isRemoved = true;
    const message = `${this.#host.data.name} was removed from the cluster`;
    this.#host.log.warn("member stops permanently", { why: message });
    this.#host.post({ kind: "fault", message, permanent: true, removed: true });
    void this.stop({ handOver: false });
  }

  fail(error: unknown, options: { permanent: boolean }): void {
    if (this.#isClosed) return;
    const message = messageOf(error, this.#host.data);
    // The main thread prints errors that the user has to fix outside of the server.
    const level = isEnvironmentError(error) ? "debug" : "error";
    this.#host.log[level]("member stops", { why: message });
    this.#host.post({ kind: "fault", message, permanent: options.permanent });
    this.close(1);
  }

  async stop({ handOver }: { readonly handOver: boolean }): Promise<void> {
    if (this.#isStopping) return;
    this.#isStopping = true;
    const closed = handOver ? await this.#depart() : undefined;
    this.#host.member?.handle({ kind: "stop" });
    this.#host.flush();
    this.#host.sockets.goAway();
    this.#host.dashboard?.close();
    await (closed?.done ?? this.#host.listener.close({ graceMs }));
    this.close(0);
  }

  /**
   * Waits until another member leads, closes the doors to new clients, and lets open calls finish,
   * for at most `handOverMsMax`.
   */
  async #depart(): Promise<{ readonly done: Promise<void> } | undefined> {
    const member = this.#host.member;
    if (member === undefined) return undefined;
    let timer: NodeJS.Timeout | undefined;
    const late = new Promise<void>((resolve) => {
      timer = setTimeout(resolve, handOverMsMax);
    });
    const isLed = new Promise<void>((resolve) => member.handOver(resolve));
    await Promise.race([isLed, late]);
    const done = this.#host.listener.close({ graceMs });
    const isIdle = new Promise<void>((resolve) => {
      this.#loop.afterTurn = () => {
        if (member.isIdle) resolve();
      };
    });
    this.#loop.requestTurn();
    await Promise.race([isIdle, late]);
    clearTimeout(timer);
    return { done };
  }

  // Ends like a crash, except that an LMDB batch on the pool must finish before the thread may end.
  close(code: number): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    // From now on the thread ends by itself. Terminating it while it closes could end the whole
    // process.
    this.#host.gate.enter();
    this.#loop.stop();
    this.#host.stopIdleMemory?.();
    // If one of them throws, close the others all the same, and end the thread.
    this.#attempt(() => this.#host.peers.close());
    this.#attempt(() => this.#host.sockets.close());
    this.#attempt(() => this.#host.dashboard?.close());
    this.#attempt(() => this.#host.embedded.close());
    this.#attempt(() => this.#host.pages.close());
    this.#attempt(() => this.#host.raftLog?.close());
    const closed = [() => this.#host.backend?.close(), () => this.#host.accessLog?.close()];
    const done = Promise.allSettled(closed.map((close) => this.#attempt(close)));
    done.then(() => this.#exit(code));
  }

  #attempt<T>(close: () => T): T | undefined {
    try {
      return close();
    } catch (error) {
      this.#host.log.error("member could not close", { why: messageOf(error, this.#host.data) });
      return undefined;
    }
  }
}
