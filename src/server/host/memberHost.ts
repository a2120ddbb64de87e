import type { Duplex } from "node:stream";
import { MemberId } from "../../base/brand.ts";
import type { Log } from "../../base/ports.ts";
import { overMessagePort } from "../listener/sessionPort.ts";
import type { FromMember, MemberThreadData, ToMember } from "./control.ts";
import { DiskFaults } from "./diskFaults.ts";
import { EventLoop } from "./eventLoop.ts";
import { blockOn } from "./pauseGate.ts";
import { HostResources } from "./resources.ts";
import { Shutdown } from "./shutdown.ts";
import { type StartMessage, Startup } from "./startup.ts";

/** What a host needs of its thread. */
export interface HostThread {
  /** Sends a message to the main thread. */
  post(message: FromMember): void;
  /** Called when everything is closed. */
  exit(code: number): void;
}

export class MemberHost {
  readonly #host: HostResources;
  readonly #startup: Startup;
  readonly #shutdown: Shutdown;
  /** Messages that wait until startup has finished. */
  #held: ToMember[] | undefined;
  #diskFaults: DiskFaults | undefined;

  constructor(data: MemberThreadData, { post, exit }: HostThread) {
    const loop = new EventLoop(() => {
      this.#host.member?.turn();
      this.#host.flush();
    });
    const onMistake = (error: unknown): void => this.crash(error);
    this.#host = new HostResources(data, { post, requestFlush: loop.requestTurn, onMistake });
    this.#shutdown = new Shutdown(this.#host, loop, exit);
    this.#startup = new Startup(this.#host, loop, this.#shutdown);
  }

  get log(): Log {
    return this.#host.log;
  }

  get revision(): number {
    return this.#host.member?.internals.applier.revision ?? 0;
  }

  /** Whether this member has had a request or has a typed client, or is ending. */
  get isInUse(): boolean {
    return (
      this.#host.pages.stats.receivedBytes > 0 ||
      this.#host.embedded.clientCount > 0 ||
      this.#shutdown.hasBegun
    );
  }

  /** Serves a client of this thread. */
  acceptHttp2(stream: Duplex): void {
    this.#host.listener.acceptHttp2(stream);
  }

  /** Binds the ports for clients and peers. Everything else waits for `start`. */
  bind(): void {
    this.#startup.bind().then(
      (port) => this.#host.post({ kind: "bound", port }),
      (error: unknown) => this.#shutdown.fail(error, { permanent: true }),
    );
  }

  onMessage(message: ToMember): void {
    if (this.#shutdown.isClosed) return;
    if (this.#held !== undefined && message.kind !== "stop" && message.kind !== "die") {
      this.#held.push(message);
      return;
    }
    switch (message.kind) {
      case "start":
        // A slow disk may have delayed the start message of an earlier thread until this one was
        // running.
        if (this.#host.raftLog === undefined)
          this.#start(message).catch((error) => this.crash(error));
        break;
      case "peer":
        this.#host.peers.attach(MemberId(message.peer), message.port);
        break;
      case "client":
        this.#host.embedded.attach(overMessagePort(message.port, message.who === "owner"));
        break;
      case "campaign":
        this.#host.member?.handle({ kind: "campaign" });
        break;
      case "pause":
        blockOn(message.gate, message.ms);
        break;
      case "advance":
        this.#host.clock.advance(message.ms);
        this.#host.member?.handle({ kind: "timePassed" });
        this.#host.post({
          kind: "advanced",
          isBehind: this.#host.member?.internals.isBehindClock === true,
        });
        break;
      case "slowLinks":
        this.#host.peers.slow(message.peers);
        break;
      case "diskFault":
        this.#diskFaults ??= this.#host.raftLog && new DiskFaults(this.#host.raftLog);
        this.#diskFaults?.set(message.fault);
        break;
      case "mute":
        this.#host.peers.mute(new Set(message.peers.map(MemberId)));
        break;
      case "ordered":
        this.#host.dashboard?.onOutcome(message.ticket, message.outcome);
        break;
      case "drain":
        void this.#shutdown.drain().then(() => this.#host.post({ kind: "drained" }));
        break;
      case "stop":
        void this.#shutdown.stop(message);
        break;
      case "die":
        this.#shutdown.close(1);
        break;
    }
  }

  /** Stops the member after an unexpected error, since its state can no longer be trusted. */
  crash(error: unknown): void {
    this.#shutdown.crash(error);
  }

  async #start(message: StartMessage): Promise<void> {
    const held: ToMember[] = [];
    this.#held = held;
    await this.#startup.start(message);
    this.#held = undefined;
    for (const each of held) this.onMessage(each);
  }
}
