// Settings for logging in: the cost of hashing a password, and the kind of tokens.

import { selectBcryptCost } from "../../base/bcryptCost.ts";
import { ConfigError } from "../../base/configError.ts";
import { jwtMethods } from "../../base/jwtMethods.ts";
import { parseDuration } from "../../base/time/duration.ts";
import type { AuthSettings, JwtSettings } from "../../server/settings.ts";
import type { ServeSettings } from "../settings/settings.ts";

const jwtTtlDefault = "5m";

/** @throws {ConfigError} */
export function authSettings(settings: ServeSettings): AuthSettings {
  const [kind = "", ...options] = settings.text("auth-token").split(",");
  const tokenTtlSec = settings.integer("auth-token-ttl");
  const warn = (text: string): void => void settings.warnings.push(text);
  const common = {
    bcryptCost: selectBcryptCost(settings.integer("bcrypt-cost"), "--bcrypt-cost", warn),
    // 0 means etcd's default.
    ...(tokenTtlSec > 0 && { tokenTtlSec }),
  };

  if (kind === "jwt") return { ...common, jwt: jwtSettings(options) };
  if (kind === "simple" || kind === "") return common;
  throw settings.invalid("auth-token", "simple, or jwt with its options");
}

function jwtSettings(options: readonly string[]): JwtSettings {
  const given = new Map(options.map(parseOption));
  const unknown = [...given.keys()].find((name) => !optionNames.has(name));
  if (unknown !== undefined) throw invalid(`has no option ${unknown}`);

  const method = jwtMethods.find((known) => known === given.get("sign-method"));
  if (method === undefined) throw invalid(`needs sign-method, one of ${jwtMethods.join(", ")}`);

  const publicKeyFile = given.get("pub-key");
  const privateKeyFile = given.get("priv-key");
  const isSecret = method.startsWith("HS");
  if (privateKeyFile === undefined && (isSecret || publicKeyFile === undefined)) {
    throw invalid(
      isSecret ? "needs priv-key, the file with the secret" : "needs priv-key or pub-key",
    );
  }

  const ttlMs = parseDuration(given.get("ttl") ?? jwtTtlDefault);
  if (ttlMs === undefined || ttlMs < 1000) throw invalid("needs a ttl of one second or more");

  return {
    method,
    ttlSec: Math.floor(ttlMs / 1000),
    ...(publicKeyFile && { publicKeyFile }),
    ...(privateKeyFile && { privateKeyFile }),
  };
}

const optionNames: ReadonlySet<string> = new Set(["sign-method", "pub-key", "priv-key", "ttl"]);

function parseOption(option: string): readonly [string, string] {
  const at = option.indexOf("=");
  if (at < 1) throw invalid(`has "${option}", which must be name=value`);
  return [option.slice(0, at).trim(), option.slice(at + 1).trim()];
}

const invalid = (what: string): ConfigError => new ConfigError(`--auth-token: jwt ${what}`);
