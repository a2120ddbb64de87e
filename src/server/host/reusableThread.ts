// Runs members in one thread, one after another, for cluster/threadPool.ts. All state of a member
// belongs to its host, so the next one starts from nothing if no callback of the last one can still
// run. Whenever that is in doubt, the thread exits, as it does without a pool.

import { getHeapStatistics } from "node:v8";
import { ThreadGate } from "../../base/threadGate.ts";
import type { FromMember, MemberThreadData, ToMember } from "./control.ts";
import type { HostThread, MemberHost } from "./memberHost.ts";
import { OpenResources } from "./openResources.ts";

export type ToReusableThread =
  ToMember | { readonly kind: "assign"; readonly data: MemberThreadData };

/** After "idle", the thread sends nothing until the next "assign". */
export type FromReusableThread = FromMember | { readonly kind: "idle" };

/** An idle thread collects no garbage, so one that holds more than this exits. */
export const idleBytesMax = 64 << 20;
/** Bounds what accumulates over many members, such as compiled code and fragmented memory. */
const membersPerThreadMax = 50;

type Host = Pick<MemberHost, "onMessage" | "crash">;

export interface ReusableThreadParts {
  post(message: FromReusableThread): void;
  exit(code: number): void;
  startHost(data: MemberThreadData, thread: HostThread): Host;
}

export class ReusableThread {
  readonly #parts: ReusableThreadParts;
  readonly #resources = new OpenResources();
  #host: Host | undefined;
  #memberCount = 0;
  #hasStarted = false;
  #mustExit = false;

  constructor(parts: ReusableThreadParts) {
    this.#parts = parts;
  }

  onMessage(message: ToReusableThread): void {
    if (message.kind === "assign") {
      this.#assign(message.data);
    } else if (this.#host !== undefined) {
      // LMDB's packages keep state for each thread.
      if (message.kind === "start" && message.folders !== undefined) this.#mustExit = true;
      this.#host.onMessage(message);
    } else if (message.kind === "peer" || message.kind === "client") {
      message.port.close();
    }
  }

  crash(error: unknown): void {
    this.#mustExit = true;
    if (this.#host === undefined) throw error;
    this.#host.crash(error);
  }

  #assign(data: MemberThreadData): void {
    this.#hasStarted = false;
    this.#memberCount++;
    if (this.#memberCount >= membersPerThreadMax) this.#mustExit = true;

    let isClosed = false;
    this.#host = this.#parts.startHost(data, {
      post: (message) => {
        if (isClosed) return;
        if (message.kind === "started") this.#hasStarted = true;
        this.#parts.post(message);
      },
      exit: (code) => {
        isClosed = true;
        if (code !== 0 || !this.#hasStarted || this.#mustExit) this.#parts.exit(code);
        else void this.#release(data);
      },
    });
  }

  async #release({ logFeed }: MemberThreadData): Promise<void> {
    this.#host = undefined;
    logFeed?.port.close();

    const { used_heap_size: heap, external_memory: external } = getHeapStatistics();
    if (heap + external > idleBytesMax || !(await this.#resources.whenClosed())) {
      this.#parts.exit(0);
      return;
    }

    // The process does not wait for an idle thread, so this work cannot be left until it exits.
    Reflect.get(globalThis, "saveScriptCache")?.();
    ThreadGate.current?.end();
    ThreadGate.current = undefined;
    this.#parts.post({ kind: "idle" });
  }
}
