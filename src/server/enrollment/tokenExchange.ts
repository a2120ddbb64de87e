// Exchanges token records and the trust state over the peer links, which also reach members behind NAT.
//
//   | 1 | kind | JSON: { id, isResponse, tokens, digest, trust } |
//
// Releases before 0.4.0 ignore `digest` and `trust`, and send neither.
//
// Periodic frames carry only the digest of the trust state, and the state follows if the digests
// differ. It is sent only to listed members. A frame without a digest identifies a release before 0.4.0.
//
// Creating or revoking a token succeeds once a majority of voters has the record on disk. A member
// merges the complete lists of a majority before it accepts a token, is promoted or leaves. It also
// exchanges its list with all others every two seconds.

import { randomUUID } from "node:crypto";
import type { MemberId } from "../../base/brand.ts";
import { FrameKind } from "../../member/peer/frame.ts";
import type { PeerLink } from "../../member/peer/link.ts";
import type { MemberService } from "../../member/service.ts";
import { EnrollmentError, parseFields, Status } from "./protocol.ts";
import { parseRecords, type TokenStore } from "./tokenStore.ts";
import { isTrustState } from "./trustState.ts";
import type { TrustStore } from "./trustStore.ts";

/** Links can drop frames, so a request is repeated. */
const sendsMax = 6;
const resendMs = 500;
/** Frames that wait for the disk; further ones are dropped. */
const pendingFramesMax = 256;

export const isTokenFrame = (bytes: Uint8Array): boolean =>
  bytes[1] === FrameKind.tokens && bytes[0] === 1;

export const isMajority = (voters: readonly MemberId[], ids: ReadonlySet<MemberId>): boolean =>
  2 * voters.filter((id) => ids.has(id)).length > voters.length;

type Membership = Pick<MemberService, "id" | "members">;

export const votersOf = (member: Membership): readonly MemberId[] =>
  member.members().flatMap(({ id, isLearner }) => (isLearner ? [] : [id]));

type SharedTrust = Pick<TrustStore, "state" | "digest" | "merge">;

export class TokenExchange {
  readonly #member: Membership;
  readonly #link: Pick<PeerLink, "send">;
  readonly #store: TokenStore;
  readonly #trust: SharedTrust;
  readonly #outdated = new Set<MemberId>();
  readonly #rounds = new Map<string, (from: MemberId) => void>();
  #pendingFrames = 0;

  constructor(
    member: Membership,
    link: Pick<PeerLink, "send">,
    store: TokenStore,
    trust: SharedTrust,
  ) {
    this.#trust = trust;
    this.#member = member;
    this.#link = link;
    this.#store = store;
  }

  /** Whether the member's last frame came from a release without the trust state. */
  isOutdated(id: MemberId): boolean {
    return this.#outdated.has(id);
  }

  /** Requests the records of one member. It sends its trust state only if that differs. */
  poll(to: MemberId): void {
    if (to !== this.#member.id) this.#send(to, { id: "", isResponse: false }, false);
  }

  /** Afterwards, a majority has stored this member's records, and this member has theirs. */
  async withMajority(): Promise<void> {
    if (await this.until((ids) => isMajority(votersOf(this.#member), ids))) return;
    throw new EnrollmentError(Status.unavailable, "a majority of the members is not reachable");
  }

  /**
   * Exchanges records with all members.
   * @param isEnough receives the members that have responded, including this one.
   * @returns false after a timeout.
   */
  until(isEnough: (ids: ReadonlySet<MemberId>) => boolean): Promise<boolean> {
    return new Promise((resolve) => {
      const id = randomUUID();
      const responded = new Set([this.#member.id]);
      let sends = 0;
      const finish = (result: boolean): void => {
        clearInterval(timer);
        this.#rounds.delete(id);
        resolve(result);
      };
      const send = (): void => {
        for (const { id: to } of this.#member.members()) {
          if (!responded.has(to)) this.#send(to, { id, isResponse: false }, true);
        }
      };
      const timer = setInterval(() => (++sends < sendsMax ? send() : finish(false)), resendMs);
      this.#rounds.set(id, (from) => {
        if (isEnough(responded.add(from))) finish(true);
      });
      send();
      if (isEnough(responded)) finish(true);
    });
  }

  /** Rejects if the records cannot be stored. */
  async onFrame(from: MemberId, bytes: Uint8Array): Promise<void> {
    const { id, isResponse, tokens, digest, trust } = parseFields(
      new TextDecoder().decode(bytes.subarray(2)),
    );
    const records = parseRecords(tokens);
    if (typeof id !== "string" || records === undefined) return;
    if (this.#pendingFrames >= pendingFramesMax) return;
    if (trust !== undefined && !isTrustState(trust)) return;
    if (trust !== undefined && !this.#isListed(from)) return;
    if (digest === undefined) this.#outdated.add(from);
    else this.#outdated.delete(from);
    this.#pendingFrames++;
    const change = digest === this.#trust.digest ? undefined : trust;
    await Promise.all([this.#store.merge(records), trust && this.#trust.merge(change)]).finally(
      () => this.#pendingFrames--,
    );
    if (isResponse === true) this.#rounds.get(id)?.(from);
    else
      this.#send(
        from,
        { id, isResponse: true },
        digest !== undefined && digest !== this.#trust.digest,
      );
  }

  #isListed(id: MemberId): boolean {
    return this.#member.members().some((member) => member.id === id);
  }

  #send(to: MemberId, head: { id: string; isResponse: boolean }, withTrust: boolean): void {
    const { digest, state } = this.#trust;
    // The state contains CA keys, and the links also accept peers that are not listed.
    const trust = withTrust && this.#isListed(to) ? state : undefined;
    const json = JSON.stringify({ ...head, tokens: this.#store.list(), digest, trust });
    this.#link.send(to, new TextEncoder().encode(String.fromCharCode(1, FrameKind.tokens) + json));
  }
}
