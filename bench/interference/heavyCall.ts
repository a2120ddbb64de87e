// Sends one expensive request, or a flood of them, over any protocol.
import { once } from "node:events";
import type { IncomingMessage } from "node:http";
import { setTimeout as delay } from "node:timers/promises";
import type { Caller } from "../load/caller.ts";
import { openSockets } from "../load/connections.ts";
import { type Access, GrpcConnection } from "../load/grpcConnection.ts";
import { httpRequest } from "../load/httpRequest.ts";

const retryMs = 100;

export interface HeavyCall {
  readonly endpoint: string;
  readonly protocol: "grpc" | "ws" | "json";
  readonly access: Access;
  /** Of the method; for JSON that of the gateway. */
  readonly path: string;
  /** JSON as text. */
  readonly message: Uint8Array;
  /** Creates a watcher before the call. Its first events count as the response. */
  readonly watch: Uint8Array | undefined;
  /** Keeps this many calls in progress for this time, instead of making one. */
  readonly flood?: { readonly width: number; readonly ms: number };
}

export interface HeavyResult {
  readonly ms: number;
  readonly responseBytes: number;
  /** The calls of a flood. */
  readonly counts?: { readonly served: number; readonly rejected: number };
}

/** @throws if the request fails. */
export async function makeHeavyCall(task: HeavyCall): Promise<HeavyResult> {
  const { watch, endpoint, access } = task;
  if (task.protocol === "json")
    return await timed(() => (watch ? postWatched(task, watch) : post(task)));
  const caller =
    task.protocol === "ws"
      ? openSockets([endpoint], access)
      : await GrpcConnection.open(endpoint, access);
  try {
    if (task.flood) return await flood(caller, task, task.flood);
    return await timed(() =>
      watch ? callWatched(caller, task, watch) : responseBytesOf(caller, task),
    );
  } finally {
    caller.close();
  }
}

async function timed(call: () => Promise<number>): Promise<HeavyResult> {
  const startMs = performance.now();
  const responseBytes = await call();
  return { ms: performance.now() - startMs, responseBytes };
}

/** Calls that are unfinished at the end are abandoned, and not counted. */
async function flood(
  caller: Caller,
  { path, message }: HeavyCall,
  { width, ms }: NonNullable<HeavyCall["flood"]>,
): Promise<HeavyResult> {
  const counts = { served: 0, rejected: 0 };
  let responseBytes = 0;
  let isOver = false;
  const send = (): void => {
    if (isOver) return;
    caller.call(path, message, (reply) => {
      counts[reply === undefined ? "rejected" : "served"]++;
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
export function responseBytesOf(
  caller: Caller,
  { path, message }: Pick<HeavyCall, "path" | "message">,
): Promise<number> {
  return new Promise((resolve, reject) => {
    caller.call(path, message, (reply, reason) => {
      if (reply === undefined) reject(new Error(`${path}: ${reason}`));
      else resolve(reply.length);
    });
    caller.flush();
  });
}

function callWatched(caller: Caller, task: HeavyCall, watch: Uint8Array): Promise<number> {
  return new Promise((resolve, reject) => {
    let call: Promise<unknown> | undefined;
    const stream = caller.stream("/etcdserverpb.Watch/Watch", {
      onMessage: ({ length }) => {
        if (call === undefined) call = responseBytesOf(caller, task).catch(reject);
        else resolve(call.then(() => length));
      },
      onEnd: (reason) => reject(new Error(`the watch ended: ${reason}`)),
    });
    stream.send(watch);
    caller.flush();
  });
}

/** The first line confirms the watcher, and the second one has the events. */
async function postWatched(task: HeavyCall, message: Uint8Array): Promise<number> {
  let call: Promise<unknown> | undefined;
  let bytes = 0;
  const stream = await responseOf({ ...task, path: "/v3/watch", message });
  for await (const chunk of stream) {
    bytes += chunk.length;
    if (!chunk.includes("\n")) continue;
    if (chunk.includes('"error"')) throw new Error(`the watch ended: ${chunk}`);
    if (call !== undefined) return await call.then(() => bytes);
    call = post(task).catch((error: Error) => stream.destroy(error));
  }
  throw new Error("the watch ended early");
}

async function post(task: HeavyCall): Promise<number> {
  let bytes = 0;
  for await (const chunk of await responseOf(task)) bytes += chunk.length;
  return bytes;
}

async function responseOf({ endpoint, access, path, message }: HeavyCall) {
  const request = httpRequest(endpoint, access, { path, method: "POST" }).end(message);
  const [response] = (await once(request, "response")) as [IncomingMessage];
  if (response.statusCode === 200) return response;
  response.destroy();
  throw new Error(`${path}: status ${response.statusCode}`);
}
