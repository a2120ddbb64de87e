// One client request and its outcome. The workload creates operations for the checkers.

/** The condition of a swap. */
export type Guard =
  | { readonly kind: "value"; readonly value: string }
  /** `value` is what the client saw at that mod revision. A missing key has undefined and 0. */
  | { readonly kind: "mod"; readonly revision: number; readonly value: string | undefined }
  /** The key must not exist. */
  | { readonly kind: "absent" };

/** Every written value is unique, so that a checker can tell which operation a read has seen. */
export type Action =
  | { readonly kind: "put"; readonly key: string; readonly value: string }
  | { readonly kind: "delete"; readonly key: string }
  /** Deletes all keys and puts the marker, as one txn. */
  | { readonly kind: "clear"; readonly value: string }
  /** Puts two keys, as one txn. */
  | { readonly kind: "pair"; readonly keys: readonly [string, string]; readonly value: string }
  /** Puts the key if the guard holds, and otherwise reads it. */
  | { readonly kind: "swap"; readonly key: string; readonly guard: Guard; readonly value: string }
  | { readonly kind: "get"; readonly key: string; readonly serializable: boolean }
  | { readonly kind: "list"; readonly serializable: boolean }
  /** Reads the key, or all keys, at an earlier revision; see `isOldList`. */
  | { readonly kind: "old"; readonly key: string; readonly revision: number }
  | { readonly kind: "compact"; readonly revision: number };

/**
 * - "open": the client has no response yet.
 * - "done": the operation has succeeded.
 * - "unknown": the operation may have been applied, or may be applied later.
 * - "failed": the operation will never be applied.
 */
export type OperationState = "open" | "done" | "unknown" | "failed";

export interface Operation {
  readonly id: number;
  readonly client: number;
  readonly action: Action;
  readonly callUs: number;
  /** The highest revision that any member had applied when the client sent the request. */
  readonly floor: number;
  state: OperationState;
  /** The time of the response, or infinity if there is none. */
  returnUs: number;
  /** The revision in the header of the response. */
  revision: number;
  /** The existing keys and their values that a completed read or a failed swap has returned. */
  seen: ReadonlyMap<string, string> | undefined;
  /** Whether the guard of a completed swap held. */
  swapped: boolean;
}

/**
 * All keys of the workload are in [keysFrom, keysTo). The marker, which "clear" puts, is outside.
 */
export const keysFrom = "k";
export const keysTo = "l";
export const markerKey = "m";

/** Whether a read of an earlier revision lists all keys. It does so at even revisions. */
export const isOldList = (action: Action): boolean =>
  action.kind === "old" && action.revision % 2 === 0;

export function describeAction(action: Action): string {
  switch (action.kind) {
    case "put":
      return `put ${action.key}=${shortened(action.value)}`;
    case "delete":
      return `delete ${action.key}`;
    case "clear":
      return `clear ${action.value}`;
    case "pair":
      return `pair ${action.keys.join(",")}=${shortened(action.value)}`;
    case "swap":
      return `swap ${action.key} if ${describeGuard(action.guard)} to ${shortened(action.value)}`;
    case "get":
      return `${action.serializable ? "serializable " : ""}get ${action.key}`;
    case "list":
      return `${action.serializable ? "serializable " : ""}list`;
    case "old":
      if (isOldList(action)) return `list at ${action.revision}`;
      return `get ${action.key} at ${action.revision}`;
    case "compact":
      return `compact ${action.revision}`;
  }
}

export const describeOperation = (op: Operation): string =>
  `#${op.id} of client ${op.client} (${describeAction(op.action)}, floor ${op.floor})`;

function describeGuard(guard: Guard): string {
  switch (guard.kind) {
    case "value":
      return `value=${shortened(guard.value)}`;
    case "mod":
      return `mod=${guard.revision}`;
    case "absent":
      return "absent";
  }
}

const shortened = (value: string): string =>
  value.length <= 16 ? value : `${value.slice(0, 12)}..(${value.length})`;
