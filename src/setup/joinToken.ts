// The text of a join token: qjt1.URLS.FINGERPRINT.SECRET, each part in base64url.
import { randomBytes } from "node:crypto";
import { StartError } from "../base/startError.ts";

export interface JoinToken {
  /** Peer URLs of the members when the token was created. */
  readonly urls: readonly string[];
  /** SHA-256 of the peer CA's certificate. */
  readonly fingerprint: string;
  readonly secret: string;
}

export const newSecret = (): string => randomBytes(24).toString("base64url");

export const formatToken = ({ urls, fingerprint, secret }: JoinToken): string =>
  ["qjt1", Buffer.from(urls.join()).toString("base64url"), fingerprint, secret].join(".");

export const redactTokens = (text: string): string => text.replace(/qjt\d+\.[\w.-]+/g, "[token]");

/** White space is ignored, since mail programs and terminals wrap long lines. */
export function parseToken(text: string): JoinToken {
  const [, list = "", fingerprint, secret] =
    /^qjt1\.([\w-]+)\.([\w-]{43})\.([\w-]{32})$/.exec(text.replace(/\s/g, "")) ?? [];
  const urls = Buffer.from(list, "base64url").toString().split(",");
  if (fingerprint && secret && urls.every(isHttpsUrl)) return { urls, fingerprint, secret };
  throw new StartError(
    "the join token is malformed or incomplete: it must start with qjt1 and have four parts separated by dots",
  );
}

export const isHttpsUrl = (url: string): boolean => url.startsWith("https://") && URL.canParse(url);
