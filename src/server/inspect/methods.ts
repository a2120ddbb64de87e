// The methods that the dashboard's WebSocket may call: some of etcd's, and those of protocol.ts.

import type { MethodTable, StreamMethod, UnaryCall, UnaryMethod } from "../../api/call.ts";
import { dashboardPaths } from "../../api/dashboardPaths.ts";
import { JsonRequest } from "../../api/jsonRequest.ts";
import type { BoundMethods } from "../../api/methods.ts";
import { withoutWrites } from "../../api/withoutWrites.ts";
import { utf8Bytes } from "../../base/bytes.ts";
import { EtcdError, errCanceled, errNoLeader, StatusCode } from "../../base/errors.ts";
import type { Transport } from "../../base/transport.ts";
import { clientOf } from "../../member/requester.ts";
import type { DashboardAction } from "../../protocol/faultActions.ts";
import { clientGroupings } from "../../protocol/inspect/loadReport.ts";
import {
  type ActiveFaults,
  type CallName,
  inspectPath,
  type ResponseOf,
} from "../../protocol/inspect/protocol.ts";
import type { Access } from "../../state/auth/access.ts";
import { Activity, type ActivityParts } from "./activity.ts";
import { Budget } from "./budget.ts";
import { listKeyHistory, listKeys, searchKeys } from "./keys.ts";
import { listLeases, listQueues } from "./leases.ts";
import { LoadMonitor, loadReport } from "./load.ts";
import { QueryQueue } from "./queryQueue.ts";
import { listUsers } from "./users.ts";
import type { QueryContext } from "./view.ts";
import { listWatchers } from "./watchers.ts";

export interface InspectParts extends ActivityParts {
  readonly methods: BoundMethods;
  readonly mayWrite: boolean;
  readonly transport: Transport;
  /**
   * Asks the process that runs all members. Without an action, it returns the active faults.
   * Undefined if the members run in several processes. Rejects with an EtcdError.
   */
  readonly requestAction:
    | ((action: DashboardAction | undefined) => Promise<ActiveFaults>)
    | undefined;
  readonly onInternalError: (error: unknown) => void;
}

const { reads, writes, streams } = dashboardPaths;
const offeredPaths = new Set(["/etcdserverpb.Auth/Authenticate", ...reads, ...writes, ...streams]);

const errReadOnly = new EtcdError(
  StatusCode.permissionDenied,
  "the dashboard is read-only; start the server with --ui write",
);
const errNoFaults = new EtcdError(
  StatusCode.failedPrecondition,
  "fault injection requires a single-process cluster, such as quorlet dev",
);

export function pageMethods(parts: InspectParts): MethodTable {
  const { methods, mayWrite } = parts;
  const activity = new Activity(parts);
  const queue = new QueryQueue();
  const load = new LoadMonitor(methods.observers);
  const own = methods.bindMore(({ access }) => {
    const stream: StreamMethod = (call) => activity.open(call, access);
    return {
      unary: createUnaryMethods(parts, access, queue, load),
      stream: new Map([[inspectPath("Activity"), stream]]),
    };
  });

  const isOffered = ([path]: readonly [string, unknown]): boolean => offeredPaths.has(path);
  const unary = new Map([...[...methods.unary].filter(isOffered), ...own.unary]);
  if (!mayWrite) {
    for (const path of writes) unary.set(path, withoutWrites(path, unary.get(path), errReadOnly));
  }
  return { unary, stream: new Map([...[...methods.stream].filter(isOffered), ...own.stream]) };
}

function createUnaryMethods(
  parts: InspectParts,
  access: Access,
  queue: QueryQueue,
  load: LoadMonitor,
): ReadonlyMap<string, UnaryMethod> {
  const { member, clock, mayWrite, requestAction, onInternalError } = parts;

  function queryMethod<Name extends CallName>(
    name: Name,
    response: (context: QueryContext, request: JsonRequest) => ResponseOf<Name>,
  ): [string, UnaryMethod] {
    return method(name, async (request, call) => {
      // An unknown user must not take a place in the queue. The check is repeated afterwards, since
      // a user may be deleted while its call waits.
      throwIfError(access.existingUser());
      await queue.turn(clientOf({ call, user: access.userName }), request.bytes);

      // The member may have closed its listeners and its store meanwhile.
      if (call.cancelled) throw errCanceled;
      throwIfError(
        access.existingUser() ?? (member.service.status().isRepairing ? errNoLeader : undefined),
      );

      const { applier, hub } = member.internals;
      return response({ applier, hub, access, budget: new Budget(clock) }, request);
    });
  }

  function runAction(action: DashboardAction | undefined): Promise<ActiveFaults> {
    throwIfError(access.existingUser());
    if (requestAction === undefined) throw errNoFaults;
    return requestAction(action);
  }

  function method<Name extends CallName>(
    name: Name,
    response: (
      request: JsonRequest,
      call: UnaryCall,
    ) => ResponseOf<Name> | Promise<ResponseOf<Name>>,
  ): [string, UnaryMethod] {
    const serve: UnaryMethod = async (call, message) => {
      try {
        call.respond(utf8Bytes(JSON.stringify(await response(new JsonRequest(message), call))));
      } catch (error) {
        if (error instanceof EtcdError) call.fail(error);
        else onInternalError(error);
      }
    };
    return [inspectPath(name), serve];
  }

  return new Map([
    method("Hello", () => ({
      clusterId: member.service.clusterId.toString(16),
      historyId: member.service.status().historyId,
      id: member.id.toString(16),
      mayWrite,
      requiresLogin: member.service.auth.isEnabled,
      hasFaults: requestAction !== undefined,
      transport: parts.transport,
    })),
    queryMethod("List", (context, request) =>
      listKeys(context, {
        prefix: request.latin1("prefix"),
        separator: request.pattern("separator"),
        from: request.latin1("from"),
        withDeleted: request.flag("withDeleted"),
      }),
    ),
    queryMethod("Search", (context, request) =>
      searchKeys(context, {
        text: request.pattern("text"),
        otherTexts: request.patterns("otherTexts"),
        inValues: request.flag("inValues"),
        isSingleKey: request.flag("isSingleKey"),
        from: request.latin1("from"),
        withDeleted: request.flag("withDeleted"),
      }),
    ),
    queryMethod("History", (context, request) =>
      listKeyHistory(context, { key: request.latin1("key"), from: request.natural("from") }),
    ),
    queryMethod("Leases", (context, request) =>
      listLeases(context, { from: request.natural("from") }),
    ),
    queryMethod("Queues", (context, request) =>
      listQueues(context, { from: request.natural("from") }),
    ),
    queryMethod("Watchers", listWatchers),
    method("Load", async (request, call) => {
      throwIfError(access.existingUser());
      const options = {
        depth: request.natural("depth"),
        groupBy: request.choice("groupBy", clientGroupings),
      };

      const sampler = await load.sampler();
      await queue.turn(clientOf({ call, user: access.userName }), request.bytes);
      if (call.cancelled) throw errCanceled;
      throwIfError(access.existingUser());

      const { applier, hub } = member.internals;
      const { leaseHolders: holders, clock } = parts.methods.observers;
      const id = member.id.toString(16);
      const sources = { member: id, applier, hub, access, sampler, holders, nowMs: clock.nowMs() };
      return loadReport(sources, options);
    }),
    queryMethod("Users", listUsers),
    method("Harm", () => runAction(undefined)),
    method("Order", (request) => runAction(request.action())),
  ]);
}

function throwIfError(error: EtcdError | undefined): void {
  if (error !== undefined) throw error;
}
