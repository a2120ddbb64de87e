// Binds each method of `protocol/methods.ts` to its handler.

import { defaultEtcdVersion, type EtcdVersion } from "../base/etcdVersion.ts";
import type { Log } from "../base/ports.ts";
import { defaultRequestLimits, type RequestLimits } from "../base/requestLimits.ts";
import type { MemberService } from "../member/service.ts";
import type { MethodPath, StreamPath, UnaryPath } from "../protocol/methods.ts";
import { fencePath } from "../protocol/ordering/fence.ts";
import { configPaths, quotaPaths } from "../protocol/proto/configCodec.ts";
import { incrementPath } from "../protocol/proto/counterCodec.ts";
import { historyIdPath } from "../protocol/proto/historyCodec.ts";
import { revisionAtPath, revisionTimesPath } from "../protocol/proto/timeCodec.ts";
import { Writer } from "../protocol/proto/writer.ts";
import { usagePath } from "../protocol/usage/report.ts";
import { AuthAction } from "../state/auth/changes.ts";
import { type AuthParts, AuthService } from "./auth/auth.ts";
import { Callers, identifyUser } from "./auth/callers.ts";
import { noPasswords, type Passwords } from "./auth/passwords.ts";
import { SimpleTokens } from "./auth/simpleTokens.ts";
import type { Tokens } from "./auth/tokens.ts";
import type { UserLimits } from "./auth/userLimits.ts";
import type { CallMetadata, MethodTable, StreamMethod, UnaryMethod } from "./call.ts";
import { ClusterService } from "./cluster.ts";
import { ConfigService } from "./config.ts";
import { createFenceMethod } from "./fence.ts";
import { Headers } from "./header.ts";
import { HealthService } from "./health.ts";
import { HistoryService } from "./history.ts";
import { CounterService } from "./kv/counter.ts";
import { KvService } from "./kv/kv.ts";
import { LeaseService } from "./leases/lease.ts";
import { Claims } from "./locks/claims.ts";
import { ElectionService } from "./locks/election.ts";
import { LockService } from "./locks/lock.ts";
import { isLockRelease } from "./locks/lockRelease.ts";
import { QueueCommands } from "./locks/queueCommands.ts";
import { Removals } from "./locks/removals.ts";
import { WaitQueue } from "./locks/waitQueue.ts";
import { MaintenanceService } from "./maintenance.ts";
import { withMethodRules } from "./methodRules.ts";
import { type AccessLog, withAccessLog } from "./observers/accessLog.ts";
import { CallObservers } from "./observers/callObservers.ts";
import { withResumableStreams } from "./resumableStream.ts";
import { usageStream } from "./usage.ts";
import { WatchService } from "./watch.ts";

/** How users log in. By default, there are simple tokens and no passwords. */
export interface AuthOptions {
  /** Receives a line for each logged call. */
  readonly accessLog?: AccessLog | undefined;
  /**
   * Rejects every request with a certificate that names no user. Otherwise, as in etcd, it may
   * still use leases and read the status, which health checks of existing deployments rely on.
   */
  readonly requiresKnownUser?: boolean;
  readonly revokeUser?: AuthParts["revokeUser"];
  readonly log?: Log;
  readonly userLimits?: UserLimits | undefined;
  readonly passwords?: Passwords;
  readonly createTokens?: (member: MemberService) => Tokens;
}

export interface MethodOptions extends AuthOptions {
  readonly reportedVersion?: EtcdVersion;
}

export interface BoundMethods extends MethodTable {
  readonly observers: CallObservers;
  readonly claims: Claims;
  /**
   * Makes another table whose methods act for their callers, with the same tokens and access log.
   */
  bindMore(createMethods: (member: MemberService) => MethodTable): MethodTable;
}

export function bindMethods(
  member: MemberService,
  limits: RequestLimits = defaultRequestLimits,
  {
    passwords = noPasswords,
    createTokens = createSimpleTokens,
    accessLog,
    log,
    userLimits,
    requiresKnownUser = false,
    revokeUser,
    reportedVersion = defaultEtcdVersion,
  }: MethodOptions = {},
): BoundMethods {
  // All calls of a member run in one thread and copy their responses, so they can share a writer.
  const writer = new Writer();
  const auth = { passwords, tokens: createTokens(member), revokeUser };
  const findUserName = (call: CallMetadata): string => identifyUser(call, member, auth.tokens);
  const observers = new CallObservers(member, findUserName);

  const bindMore: BoundMethods["bindMore"] = (createHandlers) => {
    const createMethods = (userView: MemberService): MethodTable => {
      const methods = withMethodRules(userView, createHandlers(userView));
      const isRelease = (path: string, message: Uint8Array): boolean =>
        isLockRelease(userView, path, message);
      return userLimits?.wrap(userView.access.userName, methods, isRelease) ?? methods;
    };
    const callers = new Callers(member, auth.tokens, createMethods, observers, requiresKnownUser);
    const methods = withResumableStreams(member, callers.wrap(createMethods(member)));
    return accessLog ? withAccessLog(methods, accessLog, findUserName) : methods;
  };

  const removals = new Removals();
  const claims = new Claims(member, { log });
  const shared = {
    writer,
    limits,
    authParts: auth,
    observers,
    userLimits,
    removals,
    claims,
    reportedVersion,
  };
  const forCallers = removals.wrap(bindMore((userView) => bindHandlers(userView, shared)));
  const methods = new HealthService(member, new Headers(member), writer).extendMemberList(
    forCallers,
  );
  return { ...methods, bindMore, observers, claims };
}

const createSimpleTokens = (member: MemberService): Tokens => new SimpleTokens(member);

/**
 * The methods of `server/inspect`, `server/enrollment`, `server/tracing` and
 * `server/grpc/reflection.ts`.
 */
type BoundElsewhere =
  | Exclude<Extract<MethodPath, `/quorlet.Inspect/${string}`>, typeof usagePath>
  | `/quorlet.Credentials/${string}`
  | `/grpc.reflection.${string}`;

/** What the handlers of all users have in common. */
interface SharedParts {
  readonly writer: Writer;
  readonly limits: RequestLimits;
  readonly authParts: AuthParts;
  readonly observers: CallObservers;
  readonly userLimits: UserLimits | undefined;
  readonly removals: Removals;
  readonly claims: Claims;
  readonly reportedVersion: EtcdVersion;
}

function bindHandlers(member: MemberService, shared: SharedParts): MethodTable {
  const { writer, limits, authParts, observers, userLimits, removals, claims } = shared;
  const headers = new Headers(member);
  const kv = new KvService(member, headers, writer, limits);
  const counter = new CounterService(member, headers, writer, limits);
  const cluster = new ClusterService(member, headers, writer);
  const maintenance = new MaintenanceService(member, headers, writer, shared.reportedVersion);
  const auth = new AuthService(member, headers, writer, authParts);
  const health = new HealthService(member, headers, writer);
  const history = new HistoryService(member, headers, writer);
  const config = new ConfigService(member, headers, writer, userLimits?.file);
  const watch = new WatchService(member, headers, writer, observers, userLimits);
  const lease = new LeaseService(member, headers, writer, observers);
  const commands = new QueueCommands(member, writer, limits);
  const queue = new WaitQueue(member, commands, { removals, claims });
  const lock = new LockService(queue, headers, writer);
  const election = new ElectionService(queue, headers, writer);

  const unary: Record<Exclude<UnaryPath, BoundElsewhere>, UnaryMethod> = {
    "/etcdserverpb.KV/Range": kv.range,
    "/etcdserverpb.KV/Put": kv.put,
    "/etcdserverpb.KV/DeleteRange": kv.deleteRange,
    "/etcdserverpb.KV/Txn": kv.txn,
    "/etcdserverpb.KV/Compact": kv.compact,
    "/etcdserverpb.Lease/LeaseGrant": lease.grant,
    "/etcdserverpb.Lease/LeaseRevoke": lease.revoke,
    "/etcdserverpb.Lease/LeaseTimeToLive": lease.timeToLive,
    "/etcdserverpb.Lease/LeaseLeases": lease.leases,
    "/etcdserverpb.Cluster/MemberList": cluster.memberList,
    "/etcdserverpb.Cluster/MemberAdd": cluster.memberAdd,
    "/etcdserverpb.Cluster/MemberRemove": cluster.memberRemove,
    "/etcdserverpb.Cluster/MemberUpdate": cluster.memberUpdate,
    "/etcdserverpb.Cluster/MemberPromote": cluster.memberPromote,
    "/etcdserverpb.Maintenance/MoveLeader": maintenance.moveLeader,
    "/etcdserverpb.Maintenance/Status": maintenance.status,
    "/etcdserverpb.Maintenance/Alarm": maintenance.alarm,
    "/etcdserverpb.Maintenance/Defragment": maintenance.defragment,
    "/etcdserverpb.Maintenance/HashKV": maintenance.hashKv,
    "/etcdserverpb.Maintenance/Hash": maintenance.hash,
    "/etcdserverpb.Maintenance/Downgrade": maintenance.downgrade,
    "/etcdserverpb.Auth/AuthEnable": auth.change(AuthAction.enable),
    "/etcdserverpb.Auth/AuthDisable": auth.change(AuthAction.disable),
    "/etcdserverpb.Auth/AuthStatus": auth.status,
    "/etcdserverpb.Auth/Authenticate": auth.authenticate,
    "/etcdserverpb.Auth/UserAdd": auth.userAdd,
    "/etcdserverpb.Auth/UserGet": auth.userGet,
    "/etcdserverpb.Auth/UserList": auth.userList,
    "/etcdserverpb.Auth/UserDelete": auth.userDelete,
    "/etcdserverpb.Auth/UserChangePassword": auth.userChangePassword,
    "/etcdserverpb.Auth/UserGrantRole": auth.change(AuthAction.userGrant),
    "/etcdserverpb.Auth/UserRevokeRole": auth.change(AuthAction.userRevoke),
    "/etcdserverpb.Auth/RoleAdd": auth.change(AuthAction.roleAdd),
    "/etcdserverpb.Auth/RoleGet": auth.roleGet,
    "/etcdserverpb.Auth/RoleList": auth.roleList,
    "/etcdserverpb.Auth/RoleDelete": auth.change(AuthAction.roleDelete),
    "/etcdserverpb.Auth/RoleGrantPermission": auth.change(AuthAction.roleGrant),
    "/etcdserverpb.Auth/RoleRevokePermission": auth.change(AuthAction.roleRevoke),
    "/v3lockpb.Lock/Lock": lock.lock,
    "/v3lockpb.Lock/Unlock": lock.unlock,
    "/v3electionpb.Election/Campaign": election.campaign,
    "/v3electionpb.Election/Proclaim": election.proclaim,
    "/v3electionpb.Election/Leader": election.leader,
    "/v3electionpb.Election/Resign": election.resign,
    "/grpc.health.v1.Health/Check": health.check,
    "/grpc.health.v1.Health/List": health.list,
    [incrementPath]: counter.increment,
    [configPaths.list]: config.list,
    [configPaths.set]: config.set,
    [configPaths.unset]: config.unset,
    [quotaPaths.list]: config.listQuotas,
    [quotaPaths.set]: config.setQuota,
    [quotaPaths.remove]: config.removeQuota,
    [fencePath]: createFenceMethod(member),
    [historyIdPath]: history.identity,
    [revisionAtPath]: history.revisionAt,
    [revisionTimesPath]: history.times,
  };

  const stream: Record<Exclude<StreamPath, BoundElsewhere>, StreamMethod> = {
    "/etcdserverpb.KV/RangeStream": kv.rangeStream,
    "/etcdserverpb.Watch/Watch": watch.watch,
    "/etcdserverpb.Lease/LeaseKeepAlive": lease.keepAlive,
    "/etcdserverpb.Maintenance/Snapshot": maintenance.snapshot,
    [usagePath]: (call) => usageStream(member, call),
    "/v3electionpb.Election/Observe": election.observe,
    "/grpc.health.v1.Health/Watch": health.watch,
  };

  return { unary: new Map(Object.entries(unary)), stream: new Map(Object.entries(stream)) };
}
