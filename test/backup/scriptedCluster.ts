// The part of etcd's API that a backup uses, served from a history that the test can rewrite.
import assert from "node:assert/strict";
import { createHash } from "node:crypto";
import { EtcdError, errCanceled, StatusCode } from "../../src/base/errors.ts";
import type {
  Channel,
  ClientStream,
  StreamOptions,
  StreamReader,
} from "../../src/client/connection/channel.ts";
import { parsed } from "../../src/client/kv/results.ts";
import { backupLeaseTtlSec, laggingBackupWatchId } from "../../src/protocol/backupWatch.ts";
import { encodeHeaderIds } from "../../src/protocol/proto/encodeResponses.ts";
import { historyIdPath, historyIdResponse } from "../../src/protocol/proto/historyCodec.ts";
import { decodeLeaseTimeToLiveRequest } from "../../src/protocol/proto/leaseCodec.ts";
import { encode } from "../../src/protocol/proto/message.ts";
import { decodeWatchRequest } from "../../src/protocol/proto/watchCodec.ts";
import { Writer } from "../../src/protocol/proto/writer.ts";
import { configBucket, encodeNumbers, versionKey } from "../../src/state/config/configRows.ts";
import { etcdFileOf, type Row, revisionOf } from "../restore/etcdFileOf.ts";

type Fields = Parameters<typeof encode>[1];

/** The client would repeat an unavailable call in real time. */
export const errLost = new EtcdError(StatusCode.dataLoss, "the connection was lost");
const u64 = (value: number): Buffer => revisionOf(value).subarray(0, 8);

/** @param change "key=value", "key=value@lease", or only the key for a deletion. */
export function eventOf(revision: number, change: string): { type: number; kv: Fields } {
  const [key = "", value, lease = 0] = change.split(/[=@]/);
  if (value === undefined) return { type: 1, kv: { key, mod_revision: revision } };
  const revisions = { create_revision: revision, mod_revision: revision, version: 1 };
  return { type: 0, kv: { key, value, lease: Number(lease), ...revisions } };
}

export class ScriptedCluster implements Channel {
  readonly closed = false;
  clusterId = 1n;
  historyId = "h";
  authRevision = 1;
  configVersion = 0;
  isInUse = true;
  compacted = 0;
  /** The changes of each revision from 2 on, separated by spaces. A bumped revision has none. */
  history: string[];
  /** TTLs by lease ID. */
  readonly leases = new Map<number, number>();
  /** Fails every unary call. */
  error: EtcdError | undefined;
  /** Whether watches receive only what the test sends. */
  isSilent = false;
  logins = 0;
  readonly watchRequests: { startRevision: number; fragment: boolean }[] = [];
  /** The member that sends a snapshot. */
  snapshotSender = (): ScriptedCluster => this;
  /** The open watches with which a backup reports that it is far behind. */
  readonly lagSignals = new Set<StreamReader>();
  readonly leaseRequests: string[] = [];
  grantError: EtcdError | undefined;
  #hasBackupLease = false;
  readonly #watches = new Set<StreamReader>();

  constructor(...history: string[]) {
    this.history = history;
  }

  get revision(): number {
    return this.history.length + 1;
  }

  write(...revisions: string[]): void {
    for (const changes of revisions) {
      this.history.push(changes);
      if (!this.isSilent) this.sendFrom(this.revision);
    }
  }

  send(response: Fields): void {
    for (const watch of this.#watches) {
      watch.onMessage(encode("etcdserverpb.WatchResponse", response));
    }
  }

  sendFrom(first: number): void {
    const changes = this.#changes().filter(({ revision }) => revision >= first);
    this.send({ events: changes.map(({ event }) => event) });
  }

  disconnect(error = errLost): void {
    for (const watch of this.#watches) watch.onEnd(error);
    this.#watches.clear();
  }

  /** The buckets of a snapshot with the changes up to a revision. */
  buckets(last = this.revision): Record<string, readonly Row[]> {
    const changes = this.#changes().filter(({ revision }) => revision <= last);
    return {
      auth: [["authRevision", u64(this.authRevision)]],
      key: changes.map(({ revision, sub, event: { type, kv } }) => [
        revisionOf(revision, sub, type ? "t" : ""),
        encode("mvccpb.KeyValue", type ? { key: kv.key } : kv),
      ]),
      lease: [...this.leases]
        .sort(([a], [b]) => a - b)
        .map(([id, ttl]) => [u64(id), Buffer.of(0x08, id, 0x10, ttl)]),
      ...(this.configVersion > 0 && {
        [configBucket]: [[versionKey, encodeNumbers([this.configVersion])]],
      }),
    };
  }

  async unary(path: string, message: Uint8Array): Promise<Uint8Array> {
    if (this.error) throw this.error;
    if (path === historyIdPath) {
      const header = {
        ids: encodeHeaderIds(this.clusterId, 1n),
        revision: this.revision,
        raftTerm: 1,
      };
      return historyIdResponse.encode(new Writer(), header, this);
    }
    if (path.endsWith("/LeaseGrant")) {
      this.leaseRequests.push("grant");
      if (this.grantError) throw this.grantError;
      this.#hasBackupLease = true;
      return encode("etcdserverpb.LeaseGrantResponse", {});
    }
    if (path.endsWith("/RoleList")) return encode("etcdserverpb.AuthRoleListResponse", {});
    if (path.endsWith("/AuthStatus")) {
      return encode("etcdserverpb.AuthStatusResponse", { authRevision: this.authRevision });
    }
    const grantedTTL =
      this.leases.get(Number(parsed(decodeLeaseTimeToLiveRequest(message)).id)) ?? 0;
    return encode("etcdserverpb.LeaseTimeToLiveResponse", { grantedTTL });
  }

  stream(
    path: string,
    reader: StreamReader,
    { signal, followsLeader }: StreamOptions = {},
  ): ClientStream {
    if (path.endsWith("/Watch")) {
      assert.ok(followsLeader, "the watch must leave a member without a leader");
    }
    const abort = (): void => reader.onEnd(errCanceled);
    signal?.addEventListener("abort", abort);
    return {
      send: (message) =>
        queueMicrotask(() => {
          if (signal?.aborted) abort();
          else if (path.endsWith("/Watch")) this.#watch(message, reader);
          else if (path.endsWith("/LeaseKeepAlive")) this.#renewLease(reader);
          else this.#sendSnapshot(reader);
        }),
      cancel: () => {
        signal?.removeEventListener("abort", abort);
        this.#watches.delete(reader);
        this.lagSignals.delete(reader);
      },
      halfClose: () => {},
      pause: () => {},
      resume: () => {},
    };
  }

  logInAgain(): void {
    this.logins++;
  }

  close(): void {}

  #changes() {
    return this.history.flatMap((changes, at) =>
      (changes.match(/\S+/g) ?? []).map((change, sub) => ({
        revision: at + 2,
        sub,
        event: eventOf(at + 2, change),
      })),
    );
  }

  #watch(message: Uint8Array, reader: StreamReader): void {
    const request = parsed(decodeWatchRequest(message));
    assert.ok(request.kind === "create");
    if (request.create.watchId === laggingBackupWatchId) {
      this.lagSignals.add(reader);
      return;
    }
    if (request.create.filters.length > 0) return;

    const { key, rangeEnd, filters, startRevision, fragment } = request.create;
    assert.deepEqual([[...key], [...rangeEnd], [...filters]], [[0], [0], []]);
    this.watchRequests.push({ startRevision, fragment });
    this.#watches.add(reader);
    this.send({ created: true });
    if (startRevision < this.compacted) {
      this.send({ canceled: true, compact_revision: this.compacted });
    } else if (!this.isSilent) {
      this.sendFrom(startRevision);
    }
  }

  #renewLease(reader: StreamReader): void {
    if (this.#hasBackupLease) this.leaseRequests.push("renewal");
    const TTL = this.#hasBackupLease ? backupLeaseTtlSec : 0;
    reader.onMessage(encode("etcdserverpb.LeaseKeepAliveResponse", { TTL }));
  }

  #sendSnapshot(reader: StreamReader): void {
    const file = etcdFileOf(this.snapshotSender().buckets());
    for (const blob of [file, createHash("sha256").update(file).digest()]) {
      reader.onMessage(encode("etcdserverpb.SnapshotResponse", { blob }));
    }
    reader.onEnd(undefined);
  }
}
