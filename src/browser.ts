// biome-ignore-all lint/performance/noBarrelFile: this is an entry point of the package.
// The package's exports for browsers: the client over WebSockets, without modules of Node.

import { Client } from "./client/client.ts";
import { asUser } from "./client/connection/authChannel.ts";
import { dialWith, type WebSocketClass } from "./client/connection/browserSocket.ts";
import { memberUrl, splitAddresses, webSocketUrl } from "./client/connection/memberUrl.ts";
import { SocketChannel, type SocketOptions } from "./client/connection/socketChannel.ts";
import { socketOptions } from "./client/options.ts";
import { warnUnknownOptions } from "./client/unknownOptions.ts";

export { EtcdError, StatusCode } from "./base/errors.ts";
export { CallError, type FailureReason } from "./client/callError.ts";
export { Client } from "./client/client.ts";
export type { ClusterMember, MemberListResult, StatusResult } from "./client/clusterResponses.ts";
export { type Codec, json, type StandardSchema } from "./client/codecs/codec.ts";
export type { Election, Leadership } from "./client/concurrency/election.ts";
export type { Lease, LeaseOptions, TimeToLive } from "./client/concurrency/lease.ts";
export type { Lock, LockOptions, LockOptions as HoldOptions } from "./client/concurrency/lock.ts";
export type {
  Config,
  ConfigWarnings,
  Quota,
  QuotaLimits,
  Quotas,
  Setting,
  SettingName,
} from "./client/config.ts";
export type {
  CallOptions,
  ClientOptions,
  ConnectionEvent,
  Credentials,
} from "./client/connection/channel.ts";
export type { WaitOptions } from "./client/connection/retry.ts";
export type { SocketOptions as ConnectOptions } from "./client/connection/socketChannel.ts";
export type { HelperOptions } from "./client/helpers/backgroundTask.ts";
export type { LeaderLoop, LeaderTerm, LeadOptions } from "./client/helpers/leaderLoop.ts";
export type { LiveView, ViewEvents, ViewOptions } from "./client/helpers/liveView.ts";
export type { RegisterOptions, Registration } from "./client/helpers/registration.ts";
export type { ViewChange } from "./client/helpers/viewContents.ts";
export type { HistoryEvent, HistoryOptions } from "./client/kv/history.ts";
export type { PageOptions } from "./client/kv/pages.ts";
export type {
  Bytes,
  DeleteOptions,
  KeyRange,
  PutOptions,
  RangeOptions,
  WriteOptions,
} from "./client/kv/requests.ts";
export {
  type DeleteResult,
  type Header,
  KeyValue,
  Pair,
  type PutResult,
  type RangeResult,
  type TxnOpResult,
  type TxnResult,
} from "./client/kv/results.ts";
export type {
  RevertChange,
  RevertOptions,
  RevertResult,
  RevertToTimeOptions,
} from "./client/kv/revert.ts";
export type { ScanOptions } from "./client/kv/scan.ts";
export type { PointInTime, TimedRevision, TimeOptions } from "./client/kv/times.ts";
export { type Comparison, compare, op, type Txn } from "./client/kv/txn.ts";
export type { Alarm, HashResult, Maintenance } from "./client/maintenance.ts";
export type { ObservedCall, Span, Tracer } from "./client/observe.ts";
export type { ModifyOptions } from "./client/transaction/modify.ts";
export type { TransactionOptions } from "./client/transaction/runTransaction.ts";
export type { Transaction } from "./client/transaction/transaction.ts";
export type { FollowBatch, FollowOptions } from "./client/watch/follow.ts";
export type { Watch, WatchOptions } from "./client/watch/watch.ts";
export { CompactedError, type WatchBatch, type WatchEvent } from "./client/watch/watchEvent.ts";
export type { Compare as Condition, RequestOp as Operation } from "./protocol/proto/kv.ts";

/**
 * Connects to members of Quorlet over WebSockets. An address is `host:port` or a URL. Lost
 * connections are opened again automatically.
 *
 * @throws {TypeError} if an address is invalid.
 */
export function connect(
  addresses: string | readonly string[],
  options: SocketOptions = {},
): Client {
  warnUnknownOptions("connect", options, socketOptions);
  const { WebSocket, location } = globalThis as unknown as BrowserGlobals;
  const isSecure = location?.protocol === "https:";
  const urls = splitAddresses(addresses).map((text) => webSocketUrl(memberUrl(text, { isSecure })));
  const channel = new SocketChannel(urls, dialWith(WebSocket), options, { warnsIfUnreached: true });
  return new Client(asUser(channel, options));
}

interface BrowserGlobals {
  readonly WebSocket: WebSocketClass;
  readonly location?: { readonly protocol: string };
}
