import { setTimeout as delay } from "node:timers/promises";
import type { Caller } from "../load/caller.ts";
import type { Access } from "../load/grpcConnection.ts";
import { httpRequest } from "../load/httpRequest.ts";

const retryMs = 100;

export type Protocol = "grpc" | "ws" | "json";

export interface HeavyCall {
  readonly endpoint: string;
  readonly protocol: Protocol;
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
  readonly counts?: { readonly served: number; readonly failed: number };
}

/** @param open connects over gRPC or WebSockets. @throws if the request fails. */
export async function makeHeavyCall(
  task: HeavyCall,
  open: (task: HeavyCall) => Promise<Caller>,
): Promise<HeavyResult> {
  const { watch } = task;
  if (task.protocol === "json")
    return await timed(() => (watch ? postWatched(task, watch) : post(task)));
  const caller = await open(task);
  try {
    if (task.flood) return await flood(caller, task, task.flood);
    return await timed(() => (watch ? callWatched(caller, task, watch) : callOnce(caller, task)));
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
  const counts = { served: 0, failed: 0 };
  let responseBytes = 0;
  let isOver = false;
  const send = (): void => {
    if (isOver) return;
    caller.call(path, message, (reply) => {
      counts[reply === undefined ? "failed" : "served"]++;
      responseBytes += reply?.length ?? 0;
      if (reply !== undefined) send();
      else
        void delay(retryMs)
          .then(send)
          .then(() => caller.flush());
    });
  };
  for (let i = 0; i < width; i++) send();
  caller.flush();
  await delay(ms);
  isOver = true;
  return { ms, responseBytes, counts: { ...counts } };
}

function callOnce(caller: Caller, { path, message }: HeavyCall): Promise<number> {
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
        if (call === undefined) call = callOnce(caller, task).catch(reject);
        else resolve(call.then(() => length));
      },
      onEnd: (reason) => reject(new Error(`the watch ended: ${reason}`)),
    });
    stream.send(watch);
    caller.flush();
  });
}

/** The first line confirms the watcher, and the second one has the events. */
function postWatched(task: HeavyCall, watch: Uint8Array): Promise<number> {
  const stream = httpRequest(task.endpoint, task.access, { path: "/v3/watch", method: "POST" });
  return new Promise<number>((resolve, reject) => {
    let call: Promise<unknown> | undefined;
    let bytes = 0;
    const onData = (chunk: Buffer): void => {
      bytes += chunk.length;
      if (!chunk.includes("\n")) return;
      if (chunk.includes('"error"')) reject(new Error(`the watch ended: ${chunk}`));
      else if (call === undefined) call = post(task).catch(reject);
      else resolve(call.then(() => bytes));
    };
    stream.on("response", (response) => response.on("data", onData).on("error", reject));
    stream.on("error", reject).end(watch);
  }).finally(() => stream.destroy());
}

function post({ endpoint, access, path, message }: HeavyCall): Promise<number> {
  return new Promise((resolve, reject) => {
    const call = httpRequest(endpoint, access, { path, method: "POST" });
    call.on("response", (response) => {
      let bytes = 0;
      response.on("data", (chunk: Buffer) => {
        bytes += chunk.length;
      });
      response.on("error", reject);
      response.on("end", () => {
        if (response.statusCode === 200) resolve(bytes);
        else reject(new Error(`${path}: status ${response.statusCode}`));
      });
    });
    call.on("error", reject);
    call.end(message);
  });
}
