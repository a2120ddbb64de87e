// The IDs that the server of one connection has reported, and whether they may have changed.
import { realTime } from "../platform.ts";
import type { ServerIds } from "./serverIdentity.ts";

/** Behind a gRPC proxy, the history can change while the connection stays open. */
const nextRequestMs = 10_000;

export class ReportedIds {
  ids: ServerIds | undefined;
  #askedMs = Number.NEGATIVE_INFINITY;

  get wasJustAsked(): boolean {
    return realTime.nowMs() - this.#askedMs < nextRequestMs;
  }

  onAsked(): void {
    this.#askedMs = realTime.nowMs();
  }

  set(ids: ServerIds | undefined): void {
    this.ids = ids;
  }

  /** If the cluster behind a proxy is replaced, calls fail and streams are opened again. */
  doubt(): void {
    this.#askedMs = Number.NEGATIVE_INFINITY;
  }
}
