// Tokens, which a client gets for its password and sends with every call.

import type { EtcdError } from "../../base/errors.ts";
import type { Caller } from "../../state/auth/caller.ts";

export interface TokenCompletion {
  onToken(token: string): void;
  /** The error is `errAuthOldRevision` if users or roles have changed since the password check. */
  onRejected(error: EtcdError): void;
}

/** The caller that a token identifies; "later" if this member may not know the token yet. */
export type TokenLookup = Caller | "later" | undefined;

export interface Tokens {
  /** @param authRevision the revision of users and roles at which the password was checked. */
  issue(user: string, authRevision: number, completion: TokenCompletion): void;
  /** @returns undefined if the token is invalid. */
  lookUpCaller(token: string): TokenLookup;
}
