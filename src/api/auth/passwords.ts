// Hashing of passwords. It takes tens of milliseconds, so another thread does it.
import { type EtcdError, errTooManyRequests } from "../../base/errors.ts";
import type { ClientCall } from "../../member/requester.ts";

/** The client that waits for the result. Work for a cancelled request is skipped. */
export type Requester = ClientCall;

export interface PasswordCheck {
  readonly password: string;
  /** The hash is undefined for an unknown user. The check then takes as long as for a known one. */
  readonly hash: string | undefined;
}

export interface Passwords {
  /**
   * @param done may be called within the call. Receives an error if too many hashes are waiting or
   * the client has disconnected.
   */
  hash(password: string, by: Requester, done: (hash: string | EtcdError) => void): void;
  check(asked: PasswordCheck, by: Requester, done: (isCorrect: boolean | EtcdError) => void): void;
}

/** The implementation for a server that has no hashing thread. */
export const noPasswords: Passwords = {
  hash: (_password, _by, done) => done(errTooManyRequests),
  check: (_asked, _by, done) => done(errTooManyRequests),
};

export const isBcryptHash = (text: string): boolean =>
  /^\$2[aby]\$(0[4-9]|[12]\d|3[01])\$[./A-Za-z0-9]{53}$/.test(text);
