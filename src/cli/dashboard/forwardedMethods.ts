// The methods of one of the page's WebSockets. Each forwards its call to a member, with the
// credentials of the command line, which the browser never receives.

import {
  type MethodTable,
  noopStreamHandler,
  type StreamMethod,
  type UnaryMethod,
} from "../../api/call.ts";
import { dashboardPaths } from "../../api/dashboardPaths.ts";
import { withoutWrites } from "../../api/withoutWrites.ts";
import { utf8Bytes, utf8Text } from "../../base/bytes.ts";
import { EtcdError, StatusCode } from "../../base/errors.ts";
import type { Channel } from "../../client/connection/channel.ts";
import { type Hello, inspectPath } from "../../protocol/inspect/protocol.ts";
import type { Id } from "../../protocol/inspect/scene.ts";
import type { MemberLocator } from "./memberLocator.ts";

const errReadOnly = new EtcdError(
  StatusCode.permissionDenied,
  "the dashboard is read-only; run quorlet ui --write",
);
const errNotConnected = new EtcdError(StatusCode.unavailable, "the member is unreachable");

/** @param id the member behind the WebSocket; undefined for any. */
export function forwardedMethods(
  locator: MemberLocator,
  { id, mayWrite }: { readonly id: Id | undefined; readonly mayWrite: boolean },
): MethodTable {
  /** The page calls Hello first, and again after each failure. */
  let channel: Channel | undefined;

  const greet: UnaryMethod = (call) => {
    locator.locate(id).then(
      ({ connection, hello }) => {
        channel = connection.channel;
        const hasFaults = hello.hasFaults && hello.mayWrite && mayWrite;
        const response: Hello = { ...hello, mayWrite, hasFaults, isProxy: true };
        call.respond(utf8Bytes(JSON.stringify(response)));
      },
      (error) => call.fail(error),
    );
  };

  const forwardCall =
    (path: string): UnaryMethod =>
    (call, message) => {
      if (channel === undefined) return call.fail(errNotConnected);
      const cancelled = new AbortController();
      call.onCancel(() => cancelled.abort());
      channel.unary(path, message, { signal: cancelled.signal }).then(
        (response) => call.respond(response),
        (error) => call.fail(error),
      );
    };

  const forwardStream =
    (path: string): StreamMethod =>
    (call) => {
      if (channel === undefined) {
        call.fail(errNotConnected);
        return noopStreamHandler;
      }

      const stream = channel.stream(
        path,
        {
          onMessage: (message) => {
            if (path === inspectPath("Activity")) locator.onSample(JSON.parse(utf8Text(message)));
            if (!call.write(message)) stream.pause();
          },
          onEnd: (error) => (error === undefined ? call.end() : call.fail(error)),
        },
        { followsLeader: call.metadata("hasleader") === "true" },
      );

      return {
        onMessage: (message) => stream.send(message),
        onHalfClose: () => stream.halfClose(),
        onDrain: () => stream.resume(),
        onCancel: () => stream.cancel(),
      };
    };

  const forwardWrite = (path: string): UnaryMethod =>
    mayWrite ? forwardCall(path) : withoutWrites(path, forwardCall(path), errReadOnly);

  const { reads, writes, streams } = dashboardPaths;
  return {
    unary: new Map([
      ...reads.map((path) => [path, forwardCall(path)] as const),
      ...writes.map((path) => [path, forwardWrite(path)] as const),
      [inspectPath("Hello"), greet],
    ]),
    stream: new Map(streams.map((path) => [path, forwardStream(path)])),
  };
}
