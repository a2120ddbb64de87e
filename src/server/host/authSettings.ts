// Settings for the authentication of users.
import type { JwtMethod } from "../../base/jwtMethods.ts";

/** Defaults are etcd's. */
export interface AuthSettings {
  readonly bcryptCost?: number;
  /** Lifetime of simple tokens. */
  readonly tokenTtlSec?: number;
  /** Use signed tokens instead of simple ones. */
  readonly jwt?: JwtSettings;
}

export interface JwtSettings {
  readonly method: JwtMethod;
  /** Without it, this member verifies tokens but issues none. */
  readonly privateKeyFile?: string;
  readonly publicKeyFile?: string;
  readonly ttlSec: number;
}
