// The methods that a client proxy serves. They report applied writes before the response is sent,
// and list the proxy's URLs as those of the members.

import type { MethodTable, PartReceiver, StreamedParts, UnaryCall } from "../../api/call.ts";
import { UnaryWrapper } from "../../api/callWrappers.ts";
import { joinBytes } from "../../base/bytes.ts";
import { pathsWhere } from "../../protocol/methods.ts";
import {
  decodeMemberListResponse,
  encodeMemberListResponse,
} from "../../protocol/proto/clusterCodec.ts";
import { decodeIncrementResponse, incrementPath } from "../../protocol/proto/counterCodec.ts";
import { decodeTxnResponse } from "../../protocol/proto/decodeResponses.ts";
import { encodeHeaderIds } from "../../protocol/proto/encodeResponses.ts";
import { Malformed } from "../../protocol/proto/reader.ts";
import type { TxnResponse } from "../../protocol/proto/responses.ts";
import { Writer } from "../../protocol/proto/writer.ts";

export interface ProxyHooks {
  /** Whether the response to a write that arrives now may be lost. */
  isLossPending(): boolean;
  /** Called when such a write has been applied, before its response is sent. */
  onApplied(clientAddress: string): void;
  urlOf(member: bigint): string | undefined;
}

const txnPath = "/etcdserverpb.KV/Txn";
const memberListPath = "/etcdserverpb.Cluster/MemberList";
/**
 * Lease requests are left out: clients send and repeat them without the application's knowledge.
 */
const writePaths = pathsWhere(({ effect }) => effect === "writeKeys");

export function proxyMethods(methods: MethodTable, hooks: ProxyHooks): MethodTable {
  const unary = new Map(methods.unary);
  function wrap(path: string, wrapCall: (call: UnaryCall) => UnaryCall): void {
    const method = unary.get(path);
    unary.set(path, (call, message) => method?.(wrapCall(call), message));
  }

  for (const path of writePaths) {
    wrap(path, (call) => {
      if (!hooks.isLossPending()) return call;
      return new InterceptedCall(call, (response) => {
        if (call.cancelled) return response;
        if (hasWritten(path, response)) hooks.onApplied(call.address ?? "");
        return response;
      });
    });
  }

  // A client that discovers the members would otherwise leave the proxy.
  wrap(memberListPath, (call) => new InterceptedCall(call, (list) => withProxyUrls(list, hooks)));
  return { unary, stream: methods.stream };
}

function hasWritten(path: string, response: Uint8Array): boolean {
  if (path === txnPath) return hasWrite(decodeTxnResponse(response));
  if (path !== incrementPath) return true;

  const increment = decodeIncrementResponse(response);
  return !(increment instanceof Malformed) && increment.succeeded;
}

/** Whether the branch that ran contains a write. */
function hasWrite(txn: TxnResponse | Malformed): boolean {
  if (txn instanceof Malformed) return false;
  return txn.responses.some((op) =>
    op.kind === "txn" ? hasWrite(op.response) : op.kind === "put" || op.kind === "deleteRange",
  );
}

function withProxyUrls(message: Uint8Array, hooks: ProxyHooks): Uint8Array {
  const list = decodeMemberListResponse(message);
  // The response to a client's probe has no members, and further fields.
  if (list instanceof Malformed || list.members.length === 0) return message;

  const members = list.members.map((member) => {
    const url = hooks.urlOf(member.id);
    return { ...member, clientUrls: url === undefined ? [] : [url] };
  });

  const { clusterId, memberId, revision, term } = list.header;
  const header = { ids: encodeHeaderIds(clusterId, memberId), revision, raftTerm: term };
  return encodeMemberListResponse(new Writer(), header, { members });
}

/** Passes a successful response through a function. */
class InterceptedCall extends UnaryWrapper {
  readonly #intercept: (response: Uint8Array) => Uint8Array;

  constructor(call: UnaryCall, intercept: (response: Uint8Array) => Uint8Array) {
    super(call);
    this.#intercept = intercept;
  }

  respond(message: Uint8Array): void {
    this.call.respond(this.#intercept(message));
  }

  /** The function needs the whole response, so later parts are collected first. */
  respondInParts(parts: readonly Uint8Array[], later?: StreamedParts): void {
    if (later === undefined) {
      this.call.respondInParts([this.#intercept(joinBytes(parts))]);
      return;
    }

    const collected = [...parts];
    const receiver: PartReceiver = {
      onPart: (part, isLast) => {
        collected.push(part);
        if (isLast) this.respondInParts(collected);
        else if (this.call.cancelled) later.close();
        else later.request(receiver);
      },
      onFailed: (error) => this.call.fail(error),
    };
    later.request(receiver);
  }
}
