// Enforces the properties of `protocol/methods.ts` before a handler runs.

import { assert } from "../base/assert.ts";
import { noMember } from "../base/brand.ts";
import { type EtcdError, errCannotServe, errNoLeader } from "../base/errors.ts";
import type { MemberService } from "../member/service.ts";
import { type MethodPath, type MethodProperties, methodProperties } from "../protocol/methods.ts";
import {
  type MethodTable,
  noopStreamHandler,
  type StreamMethod,
  type UnaryMethod,
} from "./call.ts";
import { selectLearnerError } from "./clientKinds.ts";
import { leaderBoundStream } from "./requireLeader.ts";
import { WriteCall } from "./writeCall.ts";

type AccessCheck = () => EtcdError | undefined;

/** @param member acts for the caller whose access is checked. */
export function withMethodRules(member: MemberService, handlers: MethodTable): MethodTable {
  const unary = new Map<string, UnaryMethod>();
  const stream = new Map<string, StreamMethod>();

  for (const [path, handler] of handlers.unary) {
    unary.set(path, checkedUnary(member, propertiesOf(path), withWriteErrors(path, handler)));
  }
  for (const [path, handler] of handlers.stream) {
    const check = createAccessCheck(member, propertiesOf(path));
    const checked = check ? checkedStream(check, handler) : handler;
    const method = isDiagnostic(propertiesOf(path)) ? checked : unlessUnreliable(member, checked);
    stream.set(path, leaderBoundStream(member, method));
  }
  return { unary, stream };
}

function propertiesOf(path: string): MethodProperties {
  const properties = methodProperties.get(path);
  assert(properties !== undefined, `${path} is missing from the table of methods`);
  return properties;
}

const isDiagnostic = ({ effect, servesIsolated }: MethodProperties): boolean =>
  effect === "probe" || servesIsolated === true;

/**
 * A watch that began during a repair would receive old events as new ones. It can resume later or
 * elsewhere, unlike a watch of a different history.
 */
function unlessUnreliable(member: MemberService, method: StreamMethod): StreamMethod {
  return (call) => {
    if (!member.isStateUnreliable) return method(call);
    call.fail(member.isIsolated ? errNoLeader : errCannotServe);
    return noopStreamHandler;
  };
}

function createAccessCheck(
  member: MemberService,
  { access }: MethodProperties,
): AccessCheck | undefined {
  switch (access) {
    case "root":
      return () => member.access.root();
    case "user":
      return () => member.access.anyUser();
    case "public":
    case "handler":
      return undefined;
  }
}

/**
 * A plain put and an increment are on the hot path, and nothing follows their commands. The handler
 * wraps other puts.
 */
const unwrappedWrites: ReadonlySet<string> = new Set<MethodPath>([
  "/etcdserverpb.KV/Put",
  "/quorlet.Counter/Increment",
]);

function withWriteErrors(path: string, handler: UnaryMethod): UnaryMethod {
  const { effect, duration } = propertiesOf(path);
  if (effect === "read" || effect === "probe" || unwrappedWrites.has(path)) return handler;

  const isWaiter = duration !== undefined;
  return (call, message) => handler(new WriteCall(call, isWaiter), message);
}

function checkedUnary(
  member: MemberService,
  properties: MethodProperties,
  handler: UnaryMethod,
): UnaryMethod {
  const check = createAccessCheck(member, properties);
  const servesLearner = properties.servesLearner === true;

  return (call, message) => {
    if (call.metadata("hasleader") === "true" && member.status().leader === noMember) {
      return call.fail(errNoLeader);
    }
    if (member.isIsolated && !isDiagnostic(properties)) return call.fail(errNoLeader);
    if (!servesLearner && member.rejectsClients) return call.fail(selectLearnerError(call));

    const rejection = check?.();
    if (rejection === undefined) handler(call, message);
    else call.fail(rejection);
  };
}

function checkedStream(check: AccessCheck, method: StreamMethod): StreamMethod {
  return (call) => {
    const rejection = check();
    if (rejection !== undefined) {
      call.fail(rejection);
      return noopStreamHandler;
    }

    let handler = method(call);
    return {
      // The request can arrive long after the stream was opened.
      onMessage: (message) => {
        const error = handler === noopStreamHandler ? undefined : check();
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
