// Maps the paths of calls to the methods of api/.

import { noMember } from "../../base/brand.ts";
import { errLearnerRejects, errNoLeader } from "../../base/errors.ts";
import { defaultRequestLimits, type RequestLimits } from "../../base/requestLimits.ts";
import type { MemberService } from "../../member/service.ts";
import { revisionAtPath, revisionTimesPath } from "../../protocol/proto/timeCodec.ts";
import { Writer } from "../../protocol/proto/writer.ts";
import { usagePath } from "../../protocol/usage/report.ts";
import { AuthAction } from "../../state/auth/changes.ts";
import { type AccessLog, withAccessLog } from "./accessLog.ts";
import { type AuthParts, AuthService } from "./auth.ts";
import {
  type CallMetadata,
  type MethodTable,
  noopStreamHandler,
  type StreamMethod,
  type UnaryMethod,
} from "./call.ts";
import { Callers, userOf } from "./callers.ts";
import { CallObservers } from "./callObservers.ts";
import { ClusterService } from "./cluster.ts";
import { ElectionService } from "./election.ts";
import { Headers } from "./header.ts";
import { HealthService } from "./health.ts";
import { HistoryService } from "./history.ts";
import { KvService } from "./kv.ts";
import { LeaseService } from "./lease.ts";
import { LockService } from "./lock.ts";
import { MaintenanceService } from "./maintenance.ts";
import { noPasswords, type Passwords } from "./passwords.ts";
import { QueueCommands } from "./queueCommands.ts";
import { leaderBoundStream } from "./requireLeader.ts";
import { SimpleTokens } from "./simpleTokens.ts";
import type { Tokens } from "./tokens.ts";
import { UsageStream } from "./usage.ts";
import { WaitQueue } from "./waitQueue.ts";
import { WatchService } from "./watch.ts";

/**
 * The services that etcd registers, and Quorlet's own. An unknown path in one of them is answered by
 * `errUnknownMethod`, all others by `errServiceNotServed`.
 */
export const knownServices: ReadonlySet<string> = new Set([
  "etcdserverpb.KV",
  "etcdserverpb.Watch",
  "etcdserverpb.Lease",
  "etcdserverpb.Cluster",
  "etcdserverpb.Maintenance",
  "etcdserverpb.Auth",
  "v3lockpb.Lock",
  "v3electionpb.Election",
  "grpc.health.v1.Health",
  "quorlet.History",
  "quorlet.Inspect",
]);

/** How users log in. Default: simple tokens, and no passwords. */
export interface AuthOptions {
  /** Receives a line for each logged call. */
  readonly accessLog?: AccessLog | undefined;
  /**
   * Rejects every request with a certificate that names no user. Otherwise, as in etcd, it may still
   * use leases and read the status, which health checks of existing deployments rely on.
   */
  readonly requiresKnownUser?: boolean;
  readonly passwords?: Passwords;
  readonly tokensOf?: (member: MemberService) => Tokens;
}

export interface BoundMethods extends MethodTable {
  readonly observers: CallObservers;
  /** Makes another table whose methods act for their callers, with the same tokens and access log. */
  bindMore(methodsOf: (member: MemberService) => MethodTable): MethodTable;
}

export function bindMethods(
  member: MemberService,
  limits: RequestLimits = defaultRequestLimits,
  {
    passwords = noPasswords,
    tokensOf = simpleTokensOf,
    accessLog,
    requiresKnownUser = false,
  }: AuthOptions = {},
): BoundMethods {
  // All calls of a member run in one thread and copy their responses, so they can share a writer.
  const writer = new Writer();
  const auth = { passwords, tokens: tokensOf(member) };
  const nameOf = (call: CallMetadata): string => userOf(call, member, auth.tokens);
  const observers = new CallObservers(member, nameOf);
  const bindMore: BoundMethods["bindMore"] = (methodsOf) => {
    const callers = new Callers(member, auth.tokens, methodsOf, observers, requiresKnownUser);
    const methods = callers.wrap(methodsOf(member));
    return accessLog ? withAccessLog(methods, accessLog, nameOf) : methods;
  };
  return {
    ...bindMore((seen) => methodsFor(seen, writer, limits, auth, observers)),
    bindMore,
    observers,
  };
}

const simpleTokensOf = (member: MemberService): Tokens => new SimpleTokens(member);

function methodsFor(
  member: MemberService,
  writer: Writer,
  limits: RequestLimits,
  authParts: AuthParts,
  observers: CallObservers,
): MethodTable {
  const headers = new Headers(member);
  const kv = new KvService(member, headers, writer, limits);
  const cluster = new ClusterService(member, headers, writer);
  const maintenance = new MaintenanceService(member, headers, writer);
  const auth = new AuthService(member, headers, writer, authParts);
  const health = new HealthService(writer);
  const history = new HistoryService(member, writer);
  const watch = new WatchService(member, headers, writer, observers);
  const lease = new LeaseService(member, headers, writer, observers);
  const queue = new WaitQueue(member, new QueueCommands(member, writer, limits));
  const lock = new LockService(queue, headers, writer);
  const election = new ElectionService(queue, headers, writer);
  const unary = new Map<string, UnaryMethod>([
    ["/etcdserverpb.KV/Range", kv.range],
    ["/etcdserverpb.KV/Put", kv.put],
    ["/etcdserverpb.KV/DeleteRange", kv.deleteRange],
    ["/etcdserverpb.KV/Txn", kv.txn],
    ["/etcdserverpb.KV/Compact", kv.compact],
    ["/etcdserverpb.Lease/LeaseGrant", lease.grant],
    ["/etcdserverpb.Lease/LeaseRevoke", lease.revoke],
    ["/etcdserverpb.Lease/LeaseTimeToLive", lease.timeToLive],
    ["/etcdserverpb.Lease/LeaseLeases", lease.leases],
    ["/etcdserverpb.Cluster/MemberList", cluster.memberList],
    ["/etcdserverpb.Cluster/MemberAdd", cluster.memberAdd],
    ["/etcdserverpb.Cluster/MemberRemove", cluster.memberRemove],
    ["/etcdserverpb.Cluster/MemberUpdate", cluster.memberUpdate],
    ["/etcdserverpb.Cluster/MemberPromote", cluster.memberPromote],
    ["/etcdserverpb.Maintenance/MoveLeader", maintenance.moveLeader],
    ["/etcdserverpb.Maintenance/Status", maintenance.status],
    ["/etcdserverpb.Maintenance/Alarm", maintenance.alarm],
    ["/etcdserverpb.Maintenance/Defragment", maintenance.defragment],
    ["/etcdserverpb.Maintenance/HashKV", maintenance.hashKv],
    ["/etcdserverpb.Maintenance/Hash", maintenance.hash],
    ["/etcdserverpb.Maintenance/Downgrade", maintenance.downgrade],
    ...authMethods(auth),
    ["/v3lockpb.Lock/Lock", lock.lock],
    ["/v3lockpb.Lock/Unlock", lock.unlock],
    ["/v3electionpb.Election/Campaign", election.campaign],
    ["/v3electionpb.Election/Proclaim", election.proclaim],
    ["/v3electionpb.Election/Leader", election.leader],
    ["/v3electionpb.Election/Resign", election.resign],
    ["/grpc.health.v1.Health/Check", health.check],
    ["/grpc.health.v1.Health/List", health.list],
    [revisionAtPath, history.revisionAt],
    [revisionTimesPath, history.times],
  ]);
  for (const [path, open] of unary)
    unary.set(path, withMemberRules(member, path, withAccessRule(member, path, open)));
  const stream = new Map<string, StreamMethod>([
    ["/etcdserverpb.KV/RangeStream", kv.rangeStream],
    ["/etcdserverpb.Watch/Watch", watch.watch],
    ["/etcdserverpb.Lease/LeaseKeepAlive", lease.keepAlive],
    [snapshotPath, maintenance.snapshot],
    [usagePath, (call) => new UsageStream(member, call)],
    ["/v3electionpb.Election/Observe", election.observe],
    ["/grpc.health.v1.Health/Watch", health.watch],
  ]);
  stream.set(snapshotPath, forRoot(member, maintenance.snapshot));
  for (const [path, method] of stream) stream.set(path, leaderBoundStream(member, method));
  return { unary, stream };
}

function authMethods(auth: AuthService): readonly (readonly [string, UnaryMethod])[] {
  const methods: Readonly<Record<string, UnaryMethod>> = {
    AuthEnable: auth.change(AuthAction.enable),
    AuthDisable: auth.change(AuthAction.disable),
    AuthStatus: auth.status,
    Authenticate: auth.authenticate,
    UserAdd: auth.userAdd,
    UserGet: auth.userGet,
    UserList: auth.userList,
    UserDelete: auth.change(AuthAction.userDelete),
    UserChangePassword: auth.userChangePassword,
    UserGrantRole: auth.change(AuthAction.userGrant),
    UserRevokeRole: auth.change(AuthAction.userRevoke),
    RoleAdd: auth.change(AuthAction.roleAdd),
    RoleGet: auth.roleGet,
    RoleList: auth.roleList,
    RoleDelete: auth.change(AuthAction.roleDelete),
    RoleGrantPermission: auth.change(AuthAction.roleGrant),
    RoleRevokePermission: auth.change(AuthAction.roleRevoke),
  };
  return Object.entries(methods).map(([name, method]) => [`/etcdserverpb.Auth/${name}`, method]);
}

/**
 * Methods that a learner serves. The KV service itself refuses linearizable ranges on a learner.
 */
const learnerPaths: ReadonlySet<string> = new Set([
  "/etcdserverpb.KV/Range",
  "/etcdserverpb.Maintenance/Status",
  "/grpc.health.v1.Health/Check",
  "/grpc.health.v1.Health/List",
]);

/**
 * Rejects a call with the header `hasleader: true` if the member knows no leader, and a call that a
 * learner does not serve.
 */
function withMemberRules(member: MemberService, path: string, method: UnaryMethod): UnaryMethod {
  const isForLearners = learnerPaths.has(path);
  return (call, message) => {
    if (call.metadata("hasleader") === "true" && member.status().leader === noMember)
      call.fail(errNoLeader);
    else if (!isForLearners && member.rejectsClients) call.fail(errLearnerRejects);
    else method(call, message);
  };
}

const snapshotPath = "/etcdserverpb.Maintenance/Snapshot";
/**
 * Methods that only root may call. For other calls, the services or the applier check the
 * permissions.
 */
const rootPaths: ReadonlySet<string> = new Set([
  "/etcdserverpb.Cluster/MemberAdd",
  "/etcdserverpb.Cluster/MemberRemove",
  "/etcdserverpb.Cluster/MemberUpdate",
  "/etcdserverpb.Cluster/MemberPromote",
  "/etcdserverpb.Maintenance/MoveLeader",
  "/etcdserverpb.Maintenance/Defragment",
  "/etcdserverpb.Maintenance/HashKV",
  "/etcdserverpb.Maintenance/Hash",
  "/etcdserverpb.Maintenance/Downgrade",
]);
/** Methods that every logged-in user may call. */
const userPaths: ReadonlySet<string> = new Set([
  "/etcdserverpb.Cluster/MemberList",
  "/etcdserverpb.Maintenance/Status",
  "/etcdserverpb.Lease/LeaseTimeToLive",
  "/etcdserverpb.Lease/LeaseLeases",
  revisionAtPath,
  revisionTimesPath,
]);

function withAccessRule(member: MemberService, path: string, method: UnaryMethod): UnaryMethod {
  const isForRoot = rootPaths.has(path);
  if (!isForRoot && !userPaths.has(path)) return method;
  return (call, message) => {
    const rejection = isForRoot ? member.access.root() : member.access.anyUser();
    if (rejection === undefined) method(call, message);
    else call.fail(rejection);
  };
}

function forRoot(member: MemberService, method: StreamMethod): StreamMethod {
  return (call) => {
    const rejection = member.access.root();
    if (rejection !== undefined) {
      call.fail(rejection);
      return noopStreamHandler;
    }
    let handler = method(call);
    return {
      // The request can arrive long after the stream was opened.
      onMessage: (message) => {
        const error = handler === noopStreamHandler ? undefined : member.access.root();
        if (error === undefined) return handler.onMessage(message);
        handler.onCancel();
        handler = noopStreamHandler;
        call.fail(error);
      },
      onHalfClose: () => handler.onHalfClose(),
      onDrain: () => handler.onDrain(),
      onCancel: () => handler.onCancel(),
    };
  };
}
