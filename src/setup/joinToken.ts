// The text of a join token: qjt1.URLS.FINGERPRINT.SECRET, each part in base64url.
//
// The first URL has the cluster's IDs in place of a user name, as in
// https://CLUSTER-HISTORY@host:2380. A tunnel is written as https://host:443/path#tunnel+https.

import { randomBytes } from "node:crypto";
import { StartError } from "../base/startError.ts";
import { isHttpsUrl } from "../client/credentialDirectory.ts";
import type { ClusterIds } from "../protocol/clusterIds.ts";

export interface JoinToken {
  /** Peer URLs of the members when the token was created. */
  readonly urls: readonly string[];
  /** SHA-256 of the peer CA's certificate. */
  readonly fingerprint: string;
  readonly secret: string;
  /** The cluster's IDs, which are missing in the tokens of releases before 0.7.0. */
  readonly cluster?: ClusterIds | undefined;
}

const idsPattern = /^https:\/\/([0-9a-f]{1,16})(?:-([0-9a-f]{16}))?@/;

export const newSecret = (): string => randomBytes(24).toString("base64url");

export function formatToken({ urls, fingerprint, secret, cluster }: JoinToken): string {
  const ids = cluster ? `${[cluster.clusterId, cluster.historyId].filter(Boolean).join("-")}@` : "";
  const list = urls
    .map((url) => url.replace(/^(tunnel\+\w+)(:.*)/, "https$2#$1"))
    .join()
    .replace("://", `://${ids}`);
  return ["qjt1", Buffer.from(list).toString("base64url"), fingerprint, secret].join(".");
}

export const redactTokens = (text: string): string => text.replace(/qjt\d+\.[\w.-]+/g, "[token]");

/** White space is ignored, since mail programs and terminals wrap long lines. */
export function parseToken(text: string): JoinToken {
  const [, list = "", fingerprint, secret] =
    /^qjt1\.([\w-]+)\.([\w-]{43})\.([\w-]{32})$/.exec(text.replace(/\s/g, "")) ?? [];
  const decoded = Buffer.from(list, "base64url").toString();
  const [, clusterId, historyId] = idsPattern.exec(decoded) ?? [];
  const urls = decoded
    .replace(idsPattern, "https://")
    .split(",")
    .map((url) => url.replace(/^https(:.*)#(tunnel\+\w+)$/, "$2$1"));

  if (fingerprint && secret && urls.every(isHttpsUrl)) {
    const cluster = clusterId === undefined ? undefined : { clusterId, historyId };
    return { urls, fingerprint, secret, cluster };
  }
  throw new StartError(
    "the join token is malformed or incomplete: it must start with qjt1 and have four parts separated by dots",
  );
}
