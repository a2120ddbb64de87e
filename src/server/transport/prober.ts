// Knocks at a peer that should dial this member and has not. The peer refuses, since it is the one
// that dials, but learns this member's address. If this member has no place in the cluster any
// more, the refusal says so.
import { type IncomingMessage, request as plainRequest } from "node:http";
import { request as tlsRequest } from "node:https";
import { handshakeHeaders, knockAnswer, peerPath, refusalHeader, turnedAway } from "./handshake.ts";
import type { DialTarget } from "./peerDialler.ts";

/** Between two knocks; longer than the dialler's longest pause. */
export const knockMs = 5_000;

export class Prober {
  readonly #target: DialTarget;
  readonly #isConnected: () => boolean;
  readonly #timer: NodeJS.Timeout;
  #knocks = 0;
  /** The last answer. */
  #answer: string | undefined = knockAnswer;

  constructor(target: DialTarget, isConnected: () => boolean, intervalMs = knockMs) {
    this.#target = target;
    this.#isConnected = isConnected;
    this.#timer = setInterval(() => this.#knock(), intervalMs);
  }

  close(): void {
    clearInterval(this.#timer);
  }

  #knock(): void {
    if (this.#isConnected()) return;
    const { self, peer, addresses, tls } = this.#target;
    const address = addresses[this.#knocks++ % addresses.length] ?? "";
    const url = `${address.replace(/^ws/, "http")}${peerPath}`;
    const ask = url.startsWith("https:") ? tlsRequest : plainRequest;
    const headers = {
      ...handshakeHeaders(self, peer),
      connection: "Upgrade",
      upgrade: "websocket",
    };
    const request = ask(url, { headers, timeout: knockMs, ...tls?.callOptions() });
    request.on("response", (response) => this.#onRefused(response));
    // A peer that accepts has mistaken the knock for a dial.
    request.on("upgrade", (_response, socket) => socket.destroy());
    request.on("timeout", () => request.destroy());
    // Knocking is for unreachable peers, so errors are expected.
    request.on("error", () => undefined);
    request.end();
  }

  #onRefused(response: IncomingMessage): void {
    response.resume();
    this.#note(response);
    const verdict = turnedAway(response, this.#target.self);
    if (verdict !== undefined) this.#target.onTurnedAway(verdict);
  }
  /** Logs a new reason for a refusal once. */
  #note({ headers, statusCode }: IncomingMessage): void {
    const why = headers[refusalHeader];
    const answer = typeof why === "string" ? why : undefined;
    if (answer !== this.#answer && answer !== undefined && answer !== knockAnswer) {
      const { log, peer } = this.#target;
      log.warn("a peer does not know this member", { peer, why: `${statusCode}: ${answer}` });
    }
    this.#answer = answer;
  }
}
