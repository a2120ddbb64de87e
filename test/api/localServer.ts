// Calls the handlers of whole members, in one thread and with a virtual clock.

import assert from "node:assert/strict";
import type { StreamedParts } from "../../src/api/call.ts";
import { type BoundMethods, bindMethods } from "../../src/api/methods.ts";
import type { MemberId } from "../../src/base/brand.ts";
import type { EtcdError } from "../../src/base/errors.ts";
import { callUnary } from "../support/lentMessages.ts";
import { LocalCluster, type LocalOptions } from "../support/localCluster.ts";

export interface CallState {
  result: "waiting" | "ok" | EtcdError;
  response?: Buffer;
  /** The end of a streamed response. */
  later?: StreamedParts | undefined;
  cancel(): void;
}

/** A protobuf message with the fields 1, 2, … A number must be below 128. */
export function message(...values: readonly (string | number)[]): Buffer {
  const varint = (n: number): number[] => (n < 128 ? [n] : [(n & 127) | 128, ...varint(n >>> 7)]);
  return Buffer.concat(
    values.map((value, i) =>
      typeof value === "number"
        ? Buffer.from([8 * (i + 1), value])
        : Buffer.concat([
            Buffer.from([8 * (i + 1) + 2, ...varint(value.length)]),
            Buffer.from(value),
          ]),
    ),
  );
}

export class LocalServer {
  readonly cluster: LocalCluster;
  readonly methods: ReadonlyMap<MemberId, BoundMethods>;

  constructor(options: LocalOptions = {}, members = 1) {
    this.cluster = new LocalCluster(members, 1, options);
    this.cluster.tick(30);
    this.methods = new Map(
      this.cluster.ids.map((id) => [id, bindMethods(this.cluster.member(id).service)]),
    );
  }

  call(address: string, path: string, request: Buffer, at = this.cluster.leader().id): CallState {
    let isCancelled = false;
    let onCancel = (): void => {};
    const state: CallState = {
      result: "waiting",
      cancel: () => {
        isCancelled = true;
        onCancel();
      },
    };
    const end = (result: "ok" | EtcdError, parts: readonly Uint8Array[] = []): void => {
      state.response = Buffer.concat(parts);
      state.result = result;
    };
    const method = this.methods.get(at)?.unary.get(path) ?? assert.fail(path);
    callUnary(
      method,
      {
        address,
        get cancelled() {
          return isCancelled;
        },
        responseBytesMax: Number.POSITIVE_INFINITY,
        metadata: () => undefined,
        mustWait: (_bytes, waiter) => this.waiters?.push(waiter) !== undefined,
        onCancel: (listener) => {
          onCancel = listener;
        },
        respond: (response) => end("ok", [response]),
        respondInParts: (parts, later) => {
          state.later = later;
          end("ok", parts);
        },
        fail: end,
      },
      request,
    );
    return state;
  }

  /** While it is set, every response waits for memory, and is added here. */
  waiters: { onCapacity(): void }[] | undefined;

  /** Sends more than the write window holds. */
  flood(address: string, count = 8): CallState[] {
    return Array.from({ length: count }, (_, i) =>
      this.call(address, "/etcdserverpb.KV/Put", message(`key/${i}`, "x".repeat(400_000))),
    );
  }

  async settle(ticks = 3): Promise<void> {
    for (let i = 0; i < ticks; i++) {
      this.cluster.tick(1);
      // Lock queues are checked in a microtask.
      await Promise.resolve();
    }
  }
}
