// Sends one expensive request, or a flood of them, over any protocol.
import { once } from "node:events";
import type { IncomingMessage } from "node:http";
import { setTimeout as delay } from "node:timers/promises";
import { isUint8Array } from "../../src/base/builtins.ts";
import type { Fields } from "../../src/protocol/proto/message.ts";
import { WatchFilter } from "../../src/protocol/proto/watch.ts";
import type { Caller } from "../load/caller.ts";
import { openSockets } from "../load/connections.ts";
import { type Access, GrpcConnection } from "../load/grpcConnection.ts";
import { httpRequest } from "../load/httpRequest.ts";
import { encodeRequest, paths } from "../load/requests.ts";
import type { HeavyRequest, State } from "./heavyRequests.ts";

const retryMs = 100;

interface Destination {
  readonly endpoint: string;
  readonly access?: Access;
  /** The duration of a flood. Without it, a flood consists of one call. */
  readonly floodMs?: number;
}

interface Call {
  readonly path: string;
  readonly message: Uint8Array;
}

interface HeavyResult {
  readonly ms: number;
  readonly responseBytes: number;
  /** The calls of a flood. */
  readonly counts?: { readonly served: number; readonly rejected: number };
}

/** @throws if the request fails. */
export async function makeHeavyCall(
  heavy: HeavyRequest,
  state: State,
  at: Destination,
): Promise<HeavyResult> {
  const { protocol, body, floodWidth } = heavy;
  const { endpoint, access = {}, floodMs } = at;
  const encodeCall = (path: string, fields: Fields | Uint8Array): Call => {
    if (isUint8Array(fields)) return { path, message: fields };
    if (protocol === "json") {
      return { path, message: Buffer.from(JSON.stringify(fields, base64Bytes)) };
    }
    return { path, message: encodeRequest(path, fields) };
  };

  const call = encodeCall(heavy.path, typeof body === "function" ? body(state) : body);
  const create_request = { ...heavy.watch, filters: [WatchFilter.noPut] };
  const watch =
    heavy.watch && encodeCall(protocol === "json" ? "/v3/watch" : paths.watch, { create_request });
  if (protocol === "json") {
    return await timed(() => (watch ? postWatched(at, call, watch) : post(at, call)));
  }

  const caller =
    protocol === "ws"
      ? openSockets([endpoint], access)
      : await GrpcConnection.open(endpoint, access);
  using _ = { [Symbol.dispose]: () => caller.close() };
  if (floodWidth && floodMs) return await flood(caller, call, floodWidth, floodMs);
  return await timed(() =>
    watch ? callWatched(caller, call, watch) : fetchResponseSize(caller, call),
  );
}

function base64Bytes(this: Fields, name: string, value: unknown): unknown {
  const original = this[name];
  return Buffer.isBuffer(original) ? original.toString("base64") : value;
}

async function timed(call: () => Promise<number>): Promise<HeavyResult> {
  const startMs = performance.now();
  const responseBytes = await call();
  return { ms: performance.now() - startMs, responseBytes };
}

/** Calls that are unfinished at the end are abandoned, and not counted. */
async function flood(caller: Caller, { path, message }: Call, width: number, ms: number) {
  const counts = { served: 0, rejected: 0 };
  let responseBytes = 0;
  let isOver = false;

  const send = (): void => {
    if (isOver) return;
    caller.call(path, message, (reply) => {
      if (reply === undefined) counts.rejected++;
      else counts.served++;
      responseBytes += reply?.length ?? 0;

      if (reply !== undefined) send();
      else setTimeout(sendAll, retryMs, 1);
    });
  };
  const sendAll = (count: number): void => {
    for (let i = 0; i < count; i++) send();
    caller.flush();
  };

  sendAll(width);
  await delay(ms);
  isOver = true;
  return { ms, responseBytes, counts: { ...counts } };
}

/** Sends one request, without copying its response. */
export function fetchResponseSize(caller: Caller, { path, message }: Call): Promise<number> {
  return new Promise((resolve, reject) => {
    caller.call(path, message, (reply, reason) => {
      if (reply === undefined) reject(new Error(`${path}: ${reason}`));
      else resolve(reply.length);
    });
    caller.flush();
  });
}

function callWatched(caller: Caller, request: Call, watch: Call): Promise<number> {
  return new Promise((resolve, reject) => {
    let call: Promise<unknown> | undefined;
    const stream = caller.stream(watch.path, {
      onMessage: ({ length }) => {
        if (call === undefined) call = fetchResponseSize(caller, request).catch(reject);
        else resolve(call.then(() => length));
      },
      onEnd: (reason) => reject(new Error(`the watch ended: ${reason}`)),
    });

    stream.send(watch.message);
    caller.flush();
  });
}

/** The first line confirms the watcher, and the second one has the events. */
async function postWatched(at: Destination, request: Call, watch: Call): Promise<number> {
  let call: Promise<unknown> | undefined;
  let bytes = 0;
  const stream = await fetchResponse(at, watch);

  for await (const chunk of stream) {
    bytes += chunk.length;
    if (!chunk.includes("\n")) continue;
    if (chunk.includes('"error"')) throw new Error(`the watch ended: ${chunk}`);
    if (call !== undefined) return await call.then(() => bytes);
    call = post(at, request).catch((error: Error) => stream.destroy(error));
  }
  throw new Error("the watch ended early");
}

async function post(at: Destination, call: Call): Promise<number> {
  let bytes = 0;
  for await (const chunk of await fetchResponse(at, call)) bytes += chunk.length;
  return bytes;
}

async function fetchResponse({ endpoint, access = {} }: Destination, { path, message }: Call) {
  const request = httpRequest(endpoint, access, { path, method: "POST" }).end(message);
  const [response] = (await once(request, "response")) as [IncomingMessage];
  if (response.statusCode === 200) return response;

  response.destroy();
  throw new Error(`${path}: status ${response.statusCode}`);
}
