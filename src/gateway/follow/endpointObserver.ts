// Keeps a session with the server at one endpoint, and reports what happens to it.

import { errorMessage } from "../../base/builtins.ts";
import { Backoff } from "../../client/connection/retry.ts";
import type { ServerIds } from "../../client/connection/serverIdentity.ts";
import type { Upstream } from "../upstreams.ts";
import { type Access, MemberSession } from "./memberSession.ts";
import type { CheckKind, Disconnection, Observation } from "./observations.ts";

/** A wrong password costs the member a hash each time, and some URLs never lead anywhere. */
const slowRetryMsMax = 10_000;

export interface ObserverOptions {
  readonly access: Access;
  /** Whether the endpoint is expected to lead to a member, which an advertised URL need not. */
  readonly isGiven: boolean;
  /** Whether a server without a history ID counts as unobservable, and gets no credentials. */
  readonly needsHistory: boolean;
  /** Rejects if the endpoint must not be dialled. */
  readonly validate: () => Promise<void>;
  /** It is never called before a method of the observer has returned. */
  readonly report: (observation: Observation) => void;
}

interface Established {
  readonly session: MemberSession;
  /** A member learns its history ID with its first quorum. */
  mayLearnHistory: boolean;
  hasListed: boolean;
  /** A session is stale once the member has rejected credentials that it accepted before. */
  credentials: "untested" | "accepted" | "stale";
}

export class EndpointObserver {
  readonly #upstream: Upstream;
  readonly #options: ObserverOptions;
  #current: Established | undefined;
  /** While the current session is silent, a second one shows whether only its connection is dead. */
  #opening: MemberSession | undefined;
  #retryTimer: NodeJS.Timeout | undefined;
  readonly #backoff = new Backoff();
  #isExpected: boolean;

  constructor(upstream: Upstream, options: ObserverOptions) {
    this.#upstream = upstream;
    this.#options = options;
    this.#isExpected = options.isGiven;
    void this.#open();
  }

  async check(kind: CheckKind): Promise<void> {
    const current = this.#current;
    if (current === undefined) return;

    try {
      const result = await current.session.check(kind);
      if (current !== this.#current) return;

      if (result.outcome !== "inconclusive") {
        this.#stopOpening();
        this.#backoff.succeeded();
        current.credentials = "accepted";
      }
      if (result.outcome === "rejected") void this.#listUnconfirmed(current);

      const hasQuorum = result.outcome === "passed" && kind === "quorum";
      if (hasQuorum && current.mayLearnHistory) await this.#learnHistory(current);
      if (current === this.#current) this.#options.report({ event: "checked", kind, result });
    } catch (error) {
      if (current === this.#current) this.#onCheckError(current, kind, errorMessage(error));
    }
  }

  close(): void {
    const current = this.#current;
    this.#current = undefined;
    current?.session.close();
    this.#stopOpening();
  }

  /** A certificate may have expired whose files were renewed, which a new session reads. */
  #onCheckError(current: Established, kind: CheckKind, reason: string): void {
    if (current.credentials === "untested") {
      this.#disconnect({ kind: "unobservable", reason });
      return;
    }

    if (current.credentials === "accepted" && this.#opening === undefined) {
      this.#openLater();
    }
    current.credentials = "stale";
    this.#options.report({ event: "checked", kind, result: { outcome: "inconclusive" } });
  }

  async #open(): Promise<void> {
    const { access, needsHistory, validate, report } = this.#options;
    const session: MemberSession = new MemberSession(this.#upstream, access, {
      onSilent: () => {
        if (session !== this.#current?.session) return;
        if (this.#opening === undefined) this.#openLater();
        report({ event: "silent" });
      },
      onLost: () => {
        if (session === this.#current?.session) this.#disconnect(undefined);
      },
    });
    this.#opening = session;

    const result = await validate().then(
      () => session.open(),
      (error): Disconnection => ({ kind: "unreachable", reason: errorMessage(error) }),
    );
    if (session !== this.#opening) return;

    if ("kind" in result) {
      this.#onOpenFailed(result);
    } else if (needsHistory && result.historyId === undefined) {
      const reason = "the server there reports no history ID, so it may belong to another cluster";
      this.#onOpenFailed({ kind: "unobservable", reason });
    } else {
      this.#opening = undefined;
      this.#isExpected = true;
      this.#adopt(session, result, result.historyId === undefined);
    }
  }

  #adopt(session: MemberSession, ids: ServerIds, mayLearnHistory: boolean): void {
    const previous = this.#current?.session;
    this.#current = { session, mayLearnHistory, hasListed: false, credentials: "untested" };
    if (previous !== session) previous?.close();
    this.#options.report({ event: "identified", ids });
  }

  #onOpenFailed(cause: Disconnection): void {
    // A silent session may still recover, and keeps the evidence of its silence.
    const mayRecover = this.#current !== undefined && this.#current.credentials !== "stale";
    if (mayRecover && cause.kind !== "unobservable") {
      this.#stopOpening();
      this.#openLater();
    } else {
      this.#disconnect(cause);
    }
  }

  #disconnect(cause: Disconnection | undefined): void {
    const isSlow = this.#current === undefined ? !this.#isExpected : cause !== undefined;
    this.close();
    this.#openLater(isSlow ? slowRetryMsMax : undefined);
    this.#options.report({ event: "disconnected", ...(cause && { cause }) });
  }

  #openLater(delayMsMax?: number): void {
    clearTimeout(this.#retryTimer);
    this.#retryTimer = setTimeout(() => void this.#open(), this.#backoff.failed(delayMsMax));
  }

  #stopOpening(): void {
    const opening = this.#opening;
    clearTimeout(this.#retryTimer);
    this.#opening = undefined;
    opening?.close();
  }

  async #learnHistory(current: Established): Promise<void> {
    const ids = await current.session.identify().catch(() => undefined);
    if (ids === undefined || current !== this.#current) return;

    current.mayLearnHistory = false;
    if (ids.historyId !== undefined) this.#adopt(current.session, ids, false);
  }

  async #listUnconfirmed(current: Established): Promise<void> {
    if (current.hasListed) return;
    current.hasListed = true;

    const members = await current.session.listUnconfirmed().catch(() => undefined);
    if (members !== undefined && current === this.#current) {
      this.#options.report({ event: "listed", members });
    }
  }
}
