// Fake members that record their requests, behind real ports, and a client for them.
import assert from "node:assert/strict";
import type { TestContext } from "node:test";
import { MessageChannel, type MessagePort } from "node:worker_threads";
import type { StreamCall, StreamHandler, UnaryCall, UnaryMethod } from "../../src/api/call.ts";
import { MemberId } from "../../src/base/brand.ts";
import type { EtcdError, StatusCode } from "../../src/base/errors.ts";
import { BatchChannel } from "../../src/client/connection/batchChannel.ts";
import type { BatchChannelLimits } from "../../src/client/connection/channelLimits.ts";
import { embeddedTransport } from "../../src/cluster/embeddedPort.ts";
import { BatchServer } from "../../src/server/listener/batchServer.ts";
import { overMessagePort as serverPort } from "../../src/server/listener/sessionPort.ts";

export const watchPath = "/etcdserverpb.Watch/Watch";

export interface FakeStream {
  readonly call: StreamCall;
  readonly received: string[];
}

export const put = "/etcdserverpb.KV/Put";
export const range = "/etcdserverpb.KV/Range";
export const first = MemberId(1n);
export const second = MemberId(2n);
export const bytes = (text: string): Uint8Array => Buffer.from(text);
export const text = (message: Uint8Array): string => Buffer.from(message).toString();

/** A member that records its requests. The handler may leave a call open. */
export class FakeMember {
  readonly requests: string[] = [];
  readonly open: UnaryCall[] = [];
  readonly internalErrors: unknown[] = [];
  readonly server: BatchServer;
  flushes = 0;
  /** The member's end of the last channel. */
  port: MessagePort | undefined;

  constructor(handler: UnaryMethod, callsMax = 65_536) {
    this.server = new BatchServer({
      requestFlush: () => {
        this.flushes++;
        setImmediate(() => this.server.flush());
      },
      onInternalError: (error) => this.internalErrors.push(error),
      limits: { callsMax },
    });
    const method: UnaryMethod = (call, message) => {
      this.requests.push(text(message));
      this.open.push(call);
      handler(call, message);
    };
    const methods = {
      unary: new Map([put, range].map((path) => [path, method])),
      stream: new Map([[watchPath, (call: StreamCall) => this.#openStream(call)]]),
    };
    this.serve = () => this.server.serve(methods);
  }

  readonly serve: () => void;
  readonly streams: FakeStream[] = [];

  #openStream(call: StreamCall): StreamHandler {
    const received: string[] = [];
    this.streams.push({ call, received });
    return {
      onMessage: (message) => void received.push(text(message)),
      onHalfClose: () => void received.push("half-close"),
      onDrain: () => void received.push("drain"),
      onCancel: () => void received.push("cancel"),
    };
  }

  /** @returns the client's end of a new channel. */
  channel(): MessagePort {
    const { port1, port2 } = new MessageChannel();
    this.port = port2;
    this.server.attach(serverPort(port2));
    return port1;
  }
}

export const attach = (client: BatchChannel, id: MemberId, member: FakeMember): void =>
  client.attach(`${id}`, embeddedTransport(member.channel()), { member: id });

export const echo: UnaryMethod = (call, message) => call.respond(message);
export const silent: UnaryMethod = () => {};

export interface World {
  readonly client: BatchChannel;
  readonly members: readonly FakeMember[];
}

export function world(
  t: TestContext,
  responses: readonly UnaryMethod[],
  limits: Partial<BatchChannelLimits> = {},
): World {
  const client = new BatchChannel({ limits });
  const members = responses.map((handler) => new FakeMember(handler));
  members.forEach((member, i) => {
    attach(client, MemberId(BigInt(i + 1)), member);
    member.serve();
  });
  t.after(() => {
    client.close();
    for (const member of members) member.server.close();
  });
  return { client, members };
}

export const failsWith = (code: StatusCode, message: RegExp) => (error: unknown) => {
  const { name, code: found, message: text } = error as EtcdError;
  assert.equal(name, "EtcdError");
  assert.equal(found, code);
  assert.match(text, message);
  return true;
};
