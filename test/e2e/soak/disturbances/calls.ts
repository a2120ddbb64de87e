// The requests that the disturbances share. They use gRPC without retries, as etcd's clients do.
import { type ClientHttp2Session, type ClientHttp2Stream, connect } from "node:http2";
import { setTimeout as sleep } from "node:timers/promises";
import { connect as tlsConnect } from "node:tls";
import type { Caller } from "../../../../bench/load/caller.ts";
import {
  callMethod,
  callOnce,
  inParallel,
  keysUnder,
  paths,
} from "../../../../bench/load/requests.ts";
import { errorMessage } from "../../../../src/base/builtins.ts";
import { encode, type Fields } from "../../../../src/protocol/proto/message.ts";
import { framed } from "../../chaos/grpcSession.ts";
import { jsonLogin, type User } from "../productionCluster.ts";
import type { Trial } from "../trial.ts";

const txnOpsMax = 128;
const txnBytesMax = 1_000_000;
const tooManyRequests = /too many requests/;

export const filler = (bytes: number): Buffer => Buffer.alloc(bytes, "v");

/** The fields of a request for all keys under a prefix that ends with a slash. */
export function under(prefix: string): { key: Buffer; range_end: Buffer } {
  const { key, rangeEnd } = keysUnder(prefix);
  return { key, range_end: rangeEnd };
}

export const rangeOf = (prefix: string, fields: Fields = {}): Uint8Array =>
  encode("etcdserverpb.RangeRequest", { ...under(prefix), ...fields });

export const putOf = (key: string, valueBytes: number): Uint8Array =>
  encode("etcdserverpb.PutRequest", { key, value: filler(valueBytes) });

export const txnOf = (puts: readonly Fields[]): Uint8Array =>
  encode("etcdserverpb.TxnRequest", { success: puts.map((put) => ({ request_put: put })) });

export async function grant(caller: Caller, ttlSec = 120): Promise<bigint> {
  return (await callMethod(caller, paths.grant, { TTL: ttlSec })).id("ID");
}

/**
 * A misbehaving client may be rejected, but any other error means that the row does not create its
 * situation.
 * @returns whether the call succeeded.
 */
export async function succeedsUnless(rejection: RegExp, call: Promise<unknown>): Promise<boolean> {
  try {
    await call;
    return true;
  } catch (error) {
    if (tooManyRequests.test(errorMessage(error)) || rejection.test(errorMessage(error))) {
      return false;
    }
    throw error;
  }
}

/** The errors of a client that sends more than the cluster can take. */
export const overload = /timed out|no leader|leader changed|stream reset|memory|too large|exceed/;
/** For `succeedsUnless`: only the rejection that clients retry. */
export const retryable = tooManyRequests;

/** Repeats a write while it is rejected without effect. */
export async function write(caller: Caller, path: string, request: Uint8Array): Promise<void> {
  while (!(await succeedsUnless(/no leader/, callOnce(caller, path, request)))) await sleep(100);
}

interface Contents {
  readonly count: number;
  readonly key: (i: number) => string;
  readonly valueBytes?: number;
  readonly lease?: bigint;
}

/** Writes keys in transactions. The keys of one transaction must differ. */
export async function fill(
  caller: Caller,
  { count, key, valueBytes = 0, lease }: Contents,
): Promise<void> {
  const value = filler(valueBytes);
  const each = Math.max(
    1,
    Math.min(txnOpsMax, Math.floor(txnBytesMax / (key(0).length + valueBytes))),
  );
  await inParallel(Math.ceil(count / each), 4, (batch) => {
    const length = Math.min(each, count - batch * each);
    const puts = Array.from({ length }, (_, i) => ({ key: key(batch * each + i), value, lease }));
    return write(caller, paths.txn, txnOf(puts));
  });
}

/** Writes the keys /batch/data/N. @returns their prefix. */
export async function fillData(trial: Trial, count: number, valueBytes: number): Promise<string> {
  const prefix = "/batch/data/";
  await fill(await trial.grpc("batch"), { count, key: (i) => `${prefix}${i}`, valueBytes });
  return prefix;
}

/** A connection of Node's HTTP/2 client, whose streams can be paused and cancelled one by one. */
export function http2Session(trial: Trial, user: User): ClientHttp2Session {
  const session = connect(trial.leader.url, trial.cluster.tls(user));
  trial.atEnd(() => session.destroy());
  return session.on("error", () => {});
}

export function openCall(
  session: ClientHttp2Session,
  path: string,
  request: Uint8Array,
): ClientHttp2Stream {
  const headers = {
    ":method": "POST",
    ":path": path,
    "content-type": "application/grpc",
    te: "trailers",
  };
  const stream = session.request(headers).on("error", () => {});
  if (path === paths.range) stream.end(framed(request));
  else stream.write(framed(request));
  return stream;
}

/** Reads a stream as over a slow link. */
export function readSlowly(stream: ClientHttp2Stream, bytesPerSec: number): void {
  stream.on("data", ({ length }: Buffer) => {
    stream.pause();
    setTimeout(() => stream.resume(), (1000 * length) / bytesPerSec);
  });
}

/**
 * Clients that request a prefix as JSON over HTTP/1.1, and stop reading when the response begins.
 * @returns once the first response has begun, a function that counts those that have.
 */
export async function unreadJsonLists(
  trial: Trial,
  prefix: string,
  count: number,
): Promise<() => number> {
  const login = await callMethod(
    await trial.grpc("batch"),
    "/etcdserverpb.Auth/Authenticate",
    jsonLogin,
  );
  const { key, range_end } = under(prefix);
  const body = JSON.stringify({
    key: key.toString("base64"),
    range_end: range_end.toString("base64"),
  });
  const head = [
    "POST /v3/kv/range HTTP/1.1",
    "Host: 127.0.0.1",
    `Authorization: ${login.text("token")}`,
    `Content-Length: ${body.length}`,
  ];
  const options = {
    host: "127.0.0.1",
    port: trial.leader.ports.client,
    ...trial.cluster.tls("batch"),
  };
  let begun = 0;
  for (let i = 0; i < count; i++) {
    const socket = tlsConnect(options).on("error", () => {});
    trial.atEnd(() => socket.destroy());
    socket.write(`${head.join("\r\n")}\r\n\r\n${body}`);
    socket.once("data", (chunk: Buffer) => {
      socket.pause();
      if (chunk.includes("HTTP/1.1 200")) begun++;
    });
  }
  await trial.until("no JSON list has begun", () => begun > 0);
  return () => begun;
}
