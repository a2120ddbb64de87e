// A server whose behaviour follows from its settings. It stores nothing.
import { once } from "node:events";
import { createServer, type ServerHttp2Session, type ServerHttp2Stream } from "node:http2";
import type { AddressInfo } from "node:net";
import { paths } from "../../../bench/load/requests.ts";

export interface Behaviour {
  /** It is added to each response. A function receives the number of the request, from 1. */
  readonly delayMs?: number | ((request: number) => number);
  /** Requests beyond this rate wait in a queue. */
  readonly capacityPerSec?: number;
  /** No request is served in this period. */
  readonly stall?: { readonly fromMs: number; readonly toMs: number };
  /** With more requests in progress, the server has this capacity instead. */
  readonly collapse?: { readonly above: number; readonly capacityPerSec: number };
  /** The failures are evenly spaced. */
  readonly errorShare?: number;
}

export const plannedError = "planned error";

/** Decides when and how each request ends, on any clock. */
export class ServerModel {
  readonly arrivalsMs: number[] = [];
  readonly #behaviour: Behaviour;
  #endsMs: number[] = [];
  #freeAtMs = 0;

  constructor(behaviour: Behaviour) {
    this.#behaviour = behaviour;
  }

  accept(nowMs: number): { readonly endMs: number; readonly fails: boolean } {
    const { delayMs = 0, stall, collapse, errorShare = 0 } = this.#behaviour;
    const request = this.arrivalsMs.push(nowMs);
    this.#endsMs = this.#endsMs.filter((endMs) => endMs > nowMs);

    const hasCollapsed = collapse !== undefined && this.#endsMs.length >= collapse.above;
    const { capacityPerSec = Infinity } = hasCollapsed ? collapse : this.#behaviour;
    let startMs = Math.max(nowMs, this.#freeAtMs);
    if (stall && startMs >= stall.fromMs && startMs < stall.toMs) startMs = stall.toMs;
    this.#freeAtMs = startMs + 1000 / capacityPerSec;

    const endMs = this.#freeAtMs + (typeof delayMs === "number" ? delayMs : delayMs(request));
    this.#endsMs.push(endMs);
    const fails = Math.floor(request * errorShare) > Math.floor((request - 1) * errorShare);
    return { endMs, fails };
  }
}

interface ConnectionLimits {
  readonly streamsMax?: number;
  /** A connection gets a graceful GOAWAY with this request, as from nginx. */
  readonly requestsMax?: number;
}

interface RunningServer extends Disposable {
  readonly endpoint: string;
  readonly model: ServerModel;
}

/** A gRPC message with an empty response header. */
const emptyResponse = Buffer.of(0, 0, 0, 0, 2, 10, 0);

/** Serves gRPC on the loopback interface. The behaviour applies to puts. */
export async function startServer(settings: Behaviour & ConnectionLimits): Promise<RunningServer> {
  const { streamsMax = 10_000, requestsMax = Infinity } = settings;
  const model = new ServerModel(settings);
  const startMs = performance.now();
  const sessions: ServerHttp2Session[] = [];

  const server = createServer({ settings: { maxConcurrentStreams: streamsMax } });
  server.on("session", (session) => {
    sessions.push(session);
    let requests = 0;
    session.on("stream", (stream, headers) => {
      stream.on("error", () => {}).resume();
      if (++requests > requestsMax) return;
      if (requests === requestsMax) session.goaway(0, stream.id);
      if (headers[":path"] !== paths.put) return respond(stream, false);

      const nowMs = performance.now() - startMs;
      const { endMs, fails } = model.accept(nowMs);
      setTimeout(respond, endMs - nowMs, stream, fails);
    });
  });
  await once(server.listen(0, "127.0.0.1"), "listening");

  return {
    endpoint: `127.0.0.1:${(server.address() as AddressInfo).port}`,
    model,
    [Symbol.dispose]() {
      server.close();
      for (const session of sessions) session.destroy();
    },
  };
}

function respond(stream: ServerHttp2Stream, fails: boolean): void {
  if (stream.destroyed) return;

  const headers = { ":status": 200, "content-type": "application/grpc" };
  if (fails) {
    stream.respond(
      { ...headers, "grpc-status": "14", "grpc-message": plannedError },
      { endStream: true },
    );
    return;
  }

  stream.respond(headers, { waitForTrailers: true });
  stream.on("wantTrailers", () => stream.sendTrailers({ "grpc-status": "0" }));
  stream.end(emptyResponse);
}
