// Tokens of logged-in users. They are in the store, so that every member knows them and they
// survive a restart. Applying commands does not depend on them, so a member may delete expired
// tokens at any time.

import { fromLatin1, toLatin1 } from "../../base/bytes.ts";
import type { Caller } from "./caller.ts";
import type { TokenChange, TokenRecord } from "./changes.ts";

/** At this number of tokens, a new one replaces the oldest. */
const tokensMax = 100_000;

/** The hash is omitted, because a typed array would more than double the memory of a token. */
export interface Token extends Omit<TokenRecord, "hash"> {
  /** The caller that the token identifies. */
  readonly caller: Caller;
  /** Whether a renewal is proposed. */
  isRenewing: boolean;
}

/** Writes or deletes the row of a token. */
export type StageToken = (hash: Uint8Array, token: TokenRecord | undefined) => void;

export class TokenTable {
  /** The tokens by their hash in latin1, approximately in order of expiry. */
  readonly #all = new Map<string, Token>();

  static of(records: readonly TokenRecord[]): TokenTable {
    const tokens = new TokenTable();
    const sorted = records.toSorted((a, b) => a.endsMs - b.endsMs);
    for (const token of sorted) tokens.#set(token);
    return tokens;
  }

  get count(): number {
    return this.#all.size;
  }

  /** @param hash in latin1. */
  get(hash: string): Token | undefined {
    return this.#all.get(hash);
  }

  apply({ kind, token, nowMs }: TokenChange, stage: StageToken): void {
    // Do not restore a deleted token, since its user was logged out.
    if (kind === "renew" && !this.#all.delete(toLatin1(token.hash))) return;
    this.#dropOld(nowMs, stage);
    this.#set(token);
    stage(token.hash, token);
  }

  /** Deletes the tokens of a user, or all tokens if `user` is undefined. */
  drop(user: string | undefined, stage: StageToken): void {
    for (const [hash, token] of this.#all) {
      if (user === undefined || token.user === user) this.#delete(hash, stage);
    }
  }

  #dropOld(nowMs: number, stage: StageToken): void {
    for (const [hash, token] of this.#all) {
      if (token.endsMs > nowMs && this.#all.size < tokensMax) return;
      this.#delete(hash, stage);
    }
  }

  #set({ user, hash, endsMs }: TokenRecord): void {
    const caller = { user, authRevision: undefined };
    this.#all.set(toLatin1(hash), { user, endsMs, caller, isRenewing: false });
  }

  #delete(hash: string, stage: StageToken): void {
    this.#all.delete(hash);
    stage(fromLatin1(hash), undefined);
  }
}
