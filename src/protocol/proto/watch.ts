// The Watch messages. Field numbers are in watchCodec.ts.
import type { KeyValue } from "./kv.ts";
import type { ResponseHeader } from "./responses.ts";

/** A signed 64-bit id: a number if it is a safe integer, else a bigint. */
export type WatchId = number | bigint;

export const WatchFilter = { noPut: 0, noDelete: 1 } as const;
export const EventType = { put: 0, delete: 1 } as const;

export interface WatchCreateRequest {
  readonly key: Uint8Array;
  readonly rangeEnd: Uint8Array;
  /** The first revision to send. With 0, only future changes are sent. */
  readonly startRevision: number;
  readonly progressNotify: boolean;
  /** Numbers outside of WatchFilter are possible and ignored. */
  readonly filters: readonly number[];
  readonly prevKv: boolean;
  /** With 0, the server chooses the ID. */
  readonly watchId: WatchId;
  readonly fragment: boolean;
}

export type WatchRequest =
  | { readonly kind: "create"; readonly create: WatchCreateRequest }
  | { readonly kind: "cancel"; readonly watchId: WatchId }
  | { readonly kind: "progress" }
  /** No member of the oneof was set. */
  | { readonly kind: "none" };

/** All fields of a response except header and events. */
export interface WatchHead {
  readonly watchId: WatchId;
  readonly created: boolean;
  readonly canceled: boolean;
  /** 0 is left out on the wire. */
  readonly compactRevision: number;
  readonly cancelReason: string;
  /** More fragments of the same response follow. */
  readonly fragment: boolean;
}

export interface WatchEventMessage {
  /** A number outside of EventType is possible. */
  readonly type: number;
  /** The key-value, unless the sender left it out. */
  readonly kv: KeyValue | undefined;
  readonly prevKv: KeyValue | undefined;
}

/** A response as clients receive it. */
export interface WatchResponse extends WatchHead {
  readonly header: ResponseHeader;
  readonly events: readonly WatchEventMessage[];
}
