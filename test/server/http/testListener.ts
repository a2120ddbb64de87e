// A listener whose calls the test handles itself, for requests over raw sockets.
import assert from "node:assert/strict";
import type { TestContext } from "node:test";
import type { MethodTable, StreamCall, StreamHandler, UnaryCall } from "../../../src/api/call.ts";
import type { AccessRules } from "../../../src/server/http/access.ts";
import type { HttpLimits } from "../../../src/server/http/exchange.ts";
import type { UpgradeHandler } from "../../../src/server/http/http1.ts";
import type { SocketMemories } from "../../../src/server/http/socketMemory.ts";
import { openHttpFrontend } from "../../../src/server/listener/httpFrontend.ts";
import { Listener } from "../../../src/server/listener/listener.ts";
import { encodeMessage } from "../../support/messages.ts";

export interface TestListener {
  readonly port: number;
  /** Calls of Range, answered by the test. */
  readonly hung: UnaryCall[];
  /** Calls of Watch and LeaseKeepAlive. */
  readonly streams: StreamCall[];
  readonly events: string[];
}

export async function openListener(
  t: TestContext,
  options: {
    readonly limits?: Partial<HttpLimits>;
    readonly memory?: SocketMemories;
    readonly access?: AccessRules;
    readonly upgrades?: ReadonlyMap<string, UpgradeHandler>;
  } = {},
): Promise<TestListener> {
  const hung: UnaryCall[] = [];
  const streams: StreamCall[] = [];
  const events: string[] = [];
  const listen = (call: StreamCall): StreamHandler => {
    streams.push(call);
    return {
      onMessage: () => void events.push("message"),
      onHalfClose: () => void events.push("half-close"),
      onDrain: () => void events.push("drain"),
      onCancel: () => void events.push("cancel"),
    };
  };
  const methods: MethodTable = {
    unary: new Map<string, (call: UnaryCall, message: Uint8Array) => void>([
      // Responds with the message that it got: its fields are those of a PutResponse by number.
      [
        "/etcdserverpb.KV/Put",
        (call) => {
          events.push("put");
          call.respond(putResponse);
        },
      ],
      ["/etcdserverpb.KV/Range", (call) => void hung.push(call)],
    ]),
    stream: new Map([
      ["/etcdserverpb.Watch/Watch", listen],
      ["/etcdserverpb.Lease/LeaseKeepAlive", listen],
    ]),
  };

  const onInternalError = (error: unknown): void => assert.fail(`${error}`);
  const listener = new Listener({ onInternalError });
  const { port } = await listener.listen({ host: "127.0.0.1", port: 0 });
  listener.serve(methods, openHttpFrontend({ methods, onInternalError, ...options }));
  t.after(() => listener.close({ graceMs: 0 }));
  return { port, hung, streams, events };
}

export const putResponse = encodeMessage("PutResponse", { header: { revision: 5 } });

export function request(line: string, body: string, headers = ""): string {
  const length = Buffer.byteLength(body);
  return `${line} HTTP/1.1\r\nhost: a\r\n${headers}content-length: ${length}\r\n\r\n${body}`;
}
