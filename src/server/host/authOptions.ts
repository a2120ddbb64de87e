// Authentication of this member's users: its thread for password hashes, and its tokens.

import { readFileSync } from "node:fs";
import { JwtTokens } from "../../api/auth/jwtTokens.ts";
import { SimpleTokens } from "../../api/auth/simpleTokens.ts";
import type { AuthOptions } from "../../api/methods.ts";
import { bcryptCostDefault, selectBcryptCost } from "../../base/bcryptCost.ts";
import { errorMessage } from "../../base/builtins.ts";
import { namingFile } from "../../base/fileError.ts";
import { fullMemoryLimits } from "../../base/memory/memoryLimits.ts";
import type { Log } from "../../base/ports.ts";
import { StartError } from "../../base/startError.ts";
import type { AuthSettings, JwtSettings } from "../settings.ts";
import { PasswordPool, threadsMaxDefault } from "./passwordPool.ts";

/** @throws {StartError} for unusable key files. */
export function createAuthOptions(
  { bcryptCost = bcryptCostDefault, tokenTtlSec, jwt }: AuthSettings = {},
  log: Log,
  onInternalError: (error: unknown) => void,
  { passwordThreads, waitingLogins } = fullMemoryLimits,
): AuthOptions & { readonly passwords: PasswordPool } {
  const cost = selectBcryptCost(bcryptCost, "auth.bcryptCost", (text) => log.warn(text));
  const threadsMax = Math.min(threadsMaxDefault, passwordThreads);
  const passwords = new PasswordPool(cost, onInternalError, threadsMax, waitingLogins);

  if (jwt !== undefined) {
    const tokens = loadJwtTokens(jwt);
    return { passwords, createTokens: () => tokens };
  }
  const options = tokenTtlSec === undefined ? {} : { ttlSec: tokenTtlSec };
  return { passwords, createTokens: (member) => new SimpleTokens(member, options) };
}

const readKey = (file: string | undefined): Buffer | undefined =>
  file === undefined ? undefined : namingFile("read", file, () => readFileSync(file));

/** @throws {StartError} */
export function loadJwtTokens({
  method,
  privateKeyFile,
  publicKeyFile,
  ttlSec,
}: JwtSettings): JwtTokens {
  try {
    return new JwtTokens({
      method,
      ttlSec,
      privateKey: readKey(privateKeyFile),
      publicKey: readKey(publicKeyFile),
    });
  } catch (error) {
    throw new StartError(`--auth-token: ${errorMessage(error)}`);
  }
}
