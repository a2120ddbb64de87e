// The options of a watcher, besides its keys.

export interface WatchFlags {
  /** Include the previous key-value, unless there was none or it is compacted. */
  readonly prevKv: boolean;
  readonly noPut: boolean;
  readonly noDelete: boolean;
  /** The client can join fragments of long responses. */
  readonly fragment: boolean;
  /** Send progress messages while nothing changes. */
  readonly progress: boolean;
}

/** The same options as bits of `Watcher.wants`. */
export const Want = { prevKv: 1, noPut: 2, noDelete: 4, fragment: 8, progress: 16 } as const;
/** Options that affect the bytes of events: watchers that agree in these share messages. */
export const sharedWants: number = Want.prevKv | Want.noPut | Want.noDelete | Want.fragment;

const proxyWants = Want.prevKv | Want.progress;

/**
 * Whether the watcher has the options that etcd's gRPC proxy always sets. That proxy takes the
 * revision in a header to mean that all events up to it were sent, and then merges the watch into
 * one that is ahead. Other watchers get the current revision while they catch up, as from etcd.
 */
export const mayBeProxy = (wants: number): boolean => (wants & proxyWants) === proxyWants;

/** Whether the filters let an event of this kind pass. */
export const wantsKind = (wants: number, kind: "put" | "delete"): boolean =>
  (wants & (kind === "put" ? Want.noPut : Want.noDelete)) === 0;

export function packWatchFlags(wants: WatchFlags): number {
  return (
    (wants.prevKv ? Want.prevKv : 0) |
    (wants.noPut ? Want.noPut : 0) |
    (wants.noDelete ? Want.noDelete : 0) |
    (wants.fragment ? Want.fragment : 0) |
    (wants.progress ? Want.progress : 0)
  );
}
