// The calls and streams with which a modelled member serves a `ModelStore`.
import { EtcdError, errInvalidAuthToken } from "../../../../src/base/errors.ts";
import { parsed } from "../../../../src/client/kv/results.ts";
import {
  decodeDeleteRangeRequest,
  decodePutRequest,
  decodeRangeRequest,
  decodeTxnRequest,
} from "../../../../src/protocol/proto/decodeRequests.ts";
import {
  encodeCompactionResponse,
  encodeDeleteRangeResponse,
  encodePutResponse,
  encodeRangeResponse,
  encodeTxnResponse,
} from "../../../../src/protocol/proto/encodeResponses.ts";
import {
  decodeLeaseGrantRequest,
  decodeLeaseIdRequest,
  encodeLeaseTimeToLiveResponse,
  encodeLeaseTtlResponse,
} from "../../../../src/protocol/proto/leaseCodec.ts";
import type { ReplyHeader } from "../../../../src/protocol/proto/responses.ts";
import {
  type WatchCreateRequest,
  WatchFilter,
  type WatchHead,
  type WatchId,
} from "../../../../src/protocol/proto/watch.ts";
import {
  decodeWatchRequest,
  encodeEvent,
  encodeWatchResponse,
} from "../../../../src/protocol/proto/watchCodec.ts";
import { Writer } from "../../../../src/protocol/proto/writer.ts";
import { createKeyFilter, encodeRow, type ModelStore, type StoredChange } from "./store.ts";

/** The member that serves a call or a stream. */
interface Server {
  readonly header: ReplyHeader;
  readonly cluster: { readonly options: { readonly historyId: string } };
}

/** The member's end of one stream. */
export interface StreamPort {
  readonly member: Server;
  /** Whether the token with which the stream was opened is no longer valid. */
  isLoggedOut(): boolean;
  send(message: Uint8Array): void;
  end(error?: EtcdError): void;
}

export interface StoreStream {
  onMessage(message: Uint8Array): void;
  /** Sends the events that have happened since the last call. */
  continue?(): void;
}

type Call = (store: ModelStore, message: Uint8Array, member: Server) => Uint8Array;

const writer = new Writer();

const calls: Readonly<Record<string, Call>> = {
  "/etcdserverpb.KV/Range": (store, message, { header }) =>
    encodeRangeResponse(writer, header, store.range(parsed(decodeRangeRequest(message)))),

  "/etcdserverpb.KV/Put": (store, message, member) => {
    const reply = store.put(parsed(decodePutRequest(message)));
    return encodePutResponse(writer, member.header, reply);
  },

  "/etcdserverpb.KV/DeleteRange": (store, message, member) => {
    const reply = store.deleteRange(parsed(decodeDeleteRangeRequest(message)));
    return encodeDeleteRangeResponse(writer, member.header, reply);
  },

  "/etcdserverpb.KV/Txn": (store, message, member) => {
    const reply = store.txn(parsed(decodeTxnRequest(message)));
    return encodeTxnResponse(writer, member.header, reply);
  },

  "/etcdserverpb.Lease/LeaseGrant": (store, message, { header }) => {
    const { ttlSec } = parsed(decodeLeaseGrantRequest(message));
    return encodeLeaseTtlResponse(writer, header, { id: store.grant(ttlSec), ttlSec });
  },

  "/etcdserverpb.Lease/LeaseRevoke": (store, message, member) => {
    store.revoke(parsed(decodeLeaseIdRequest(message)).id);
    return encodeCompactionResponse(writer, member.header);
  },

  "/etcdserverpb.Lease/LeaseTimeToLive": (store, message, { header }) => {
    const { id } = parsed(decodeLeaseIdRequest(message));
    return encodeLeaseTimeToLiveResponse(writer, header, { id, keys: [], ...store.timeToLive(id) });
  },

  "/quorlet.History/Identity": (_store, _message, { header, cluster }) => {
    writer.string(0x12, cluster.options.historyId);
    return encodeCompactionResponse(writer, header);
  },
};

export const isStoreCall = (path: string): boolean => path in calls;

/** @returns the response, which the next call overwrites. */
export function callStore(
  store: ModelStore,
  path: string,
  message: Uint8Array,
  member: Server,
): Uint8Array | EtcdError {
  try {
    return (calls[path] as Call)(store, message, member);
  } catch (error) {
    if (error instanceof EtcdError) return error;
    throw error;
  }
}

export function openStoreStream(store: ModelStore, path: string, port: StreamPort): StoreStream {
  if (path === "/etcdserverpb.Watch/Watch") return new WatchStream(store, port);

  const renew = (message: Uint8Array): void => {
    const { id } = parsed(decodeLeaseIdRequest(message));
    port.send(encodeLeaseTtlResponse(writer, port.member.header, { id, ttlSec: store.renew(id) }));
  };
  const scan = (message: Uint8Array): void => {
    const response = callStore(store, "/etcdserverpb.KV/Range", message, port.member);
    if (response instanceof EtcdError) {
      port.end(response);
      return;
    }

    writer.bytes(0x0a, Buffer.from(response));
    port.send(writer.finish());
    port.end();
  };

  const serve = path === "/etcdserverpb.KV/RangeStream" ? scan : renew;
  return {
    onMessage: (message) => (port.isLoggedOut() ? port.end(errInvalidAuthToken) : serve(message)),
  };
}

interface Watcher {
  readonly isWanted: (change: StoredChange) => boolean;
  /** The number of changes in the history that it has passed. */
  passedCount: number;
}

/** As at a real member, an expired token ends no running watch. */
class WatchStream implements StoreStream {
  readonly #store: ModelStore;
  readonly #port: StreamPort;
  readonly #watchers = new Map<WatchId, Watcher>();

  constructor(store: ModelStore, port: StreamPort) {
    this.#store = store;
    this.#port = port;
  }

  onMessage(message: Uint8Array): void {
    const request = parsed(decodeWatchRequest(message));

    if (request.kind === "create") this.#create(request.create);
    if (request.kind === "cancel" && this.#watchers.delete(request.watchId)) {
      this.#send({ watchId: request.watchId, canceled: true });
    }
  }

  continue(): void {
    const { changes } = this.#store.history;

    for (const [watchId, watcher] of this.#watchers) {
      if (watcher.passedCount === changes.length) continue;
      const wanted = changes.slice(watcher.passedCount).filter(watcher.isWanted);
      watcher.passedCount = changes.length;

      for (const revision of new Set(wanted.map((change) => change.revision))) {
        for (const change of wanted.filter((one) => one.revision === revision).reverse()) {
          const kind = change.value === undefined ? "delete" : "put";
          writer.raw(encodeEvent(kind, encodeRow(change), undefined));
        }
        this.#send({ watchId });
      }
    }
  }

  #create(request: WatchCreateRequest): void {
    const { watchId, filters } = request;
    const { history, compactRevision } = this.#store;
    const from = request.startRevision || history.revision + 1;

    if (this.#port.isLoggedOut()) {
      const cancelReason = errInvalidAuthToken.message;
      this.#send({ watchId: -1, created: true, canceled: true, cancelReason });
      return;
    }

    this.#send({ watchId, created: true });
    if (from < compactRevision) {
      this.#send({ watchId, canceled: true, compactRevision });
      return;
    }

    const isInRange = createKeyFilter(request);
    const isWanted = ({ key, value, revision }: StoredChange): boolean => {
      const filter = value === undefined ? WatchFilter.noDelete : WatchFilter.noPut;
      return revision >= from && isInRange(key) && !filters.includes(filter);
    };
    const passedCount = history.changes.findLastIndex(({ revision }) => revision < from) + 1;
    this.#watchers.set(watchId, { isWanted, passedCount });
    this.continue();
  }

  #send(fields: Partial<WatchHead>): void {
    const { watchId = 0, created = false, canceled = false } = fields;
    const { compactRevision = 0, cancelReason = "" } = fields;
    const head = { watchId, created, canceled, compactRevision, cancelReason, fragment: false };
    this.#port.send(encodeWatchResponse(writer, this.#port.member.header, head));
  }
}
