// The user on whose behalf a request runs.
import type { EtcdError } from "../../base/errors.ts";

export interface Caller {
  /** The user's name, or empty if the caller is not identified. */
  readonly user: string;
  /**
   * Revision of users and roles for which the caller's token is valid; undefined if it stays valid
   * after changes.
   */
  readonly authRevision: number | undefined;
  /** The error for all requests of a caller with an invalid token. */
  readonly rejection?: EtcdError;
  /**
   * The user's password hash when the token was validated. If it changes, the caller's running
   * requests and streams lose their access. Not set for commands in the log.
   */
  readonly passwordHash?: string | undefined;
}
