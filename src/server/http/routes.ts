// The routes of the JSON API.

import type { MethodTable, StreamMethod, UnaryMethod } from "../../api/call.ts";
import { methodProperties } from "../../protocol/methods.ts";
import { findMethod, type MethodDescriptor } from "../../protocol/proto/descriptors.ts";

/** The gRPC method for each HTTP path. */
export const jsonPaths: ReadonlyMap<string, string> = new Map(
  [...methodProperties].flatMap(([rpc, { http = [] }]) => http.map((path) => [path, rpc] as const)),
);

export type JsonRoute =
  | {
      readonly kind: "unary";
      readonly method: UnaryMethod;
      readonly messages: MethodDescriptor;
      readonly rpc: string;
    }
  | {
      readonly kind: "stream";
      readonly isEndless: boolean;
      readonly method: StreamMethod;
      readonly messages: MethodDescriptor;
      readonly rpc: string;
    }
  /** A method of etcd that is not served here. */
  | { readonly kind: "missing"; readonly rpc: string };

/** @returns routes by path. */
export function jsonRoutes(methods: MethodTable): ReadonlyMap<string, JsonRoute> {
  return new Map([...jsonPaths].map(([path, rpc]) => [path, createRoute(rpc, methods)]));
}

function createRoute(rpc: string, methods: MethodTable): JsonRoute {
  const messages = findMethod(rpc);
  const unary = methods.unary.get(rpc);
  const stream = methods.stream.get(rpc);

  if (messages !== undefined && unary !== undefined) {
    return { kind: "unary", method: unary, messages, rpc };
  }
  if (messages !== undefined && stream !== undefined) {
    const isEndless = methodProperties.get(rpc)?.duration === "untilCanceled";
    return { kind: "stream", isEndless, method: stream, messages, rpc };
  }
  return { kind: "missing", rpc };
}
