// Reports the clients that the members expect to lose access soon.

import { formatUtc } from "../../base/time/pointInTime.ts";
import { labelValue } from "../metrics/metricValues.ts";
import type { Problem } from "./comparison.ts";
import type { Members, Status } from "./memberState.ts";
import { see } from "./runbooks.ts";

/** Reads the expiry time of each such client from a page of metrics. */
export function parseClientExpiries(page: string): NonNullable<Status["clientExpiries"]> {
  const samples = page.matchAll(
    /^quorlet_client_certificate_expiry_seconds\{user="(.*)"\} (\S+)$/gm,
  );
  return [...samples].map(([, label = "", seconds]) => [
    labelValue(label),
    1_000 * Number(seconds),
  ]);
}

export function clientCertificateProblems(members: Members): readonly Problem[] {
  const expiries = new Map(members.flatMap(({ status }) => status?.clientExpiries ?? []));
  return [...expiries].map(([user, atMs]) => {
    const hasExpired = atMs <= Date.now();
    const time = formatUtc(atMs);
    const step = hasExpired
      ? "Issue a new certificate with quorlet credentials"
      : 'Run "quorlet credentials renew DIR" on its host, or issue a new certificate';
    return {
      problem: `The client ${user} ${hasExpired ? "lost" : "loses"} access at ${time}, with the expiry of its certificate or the end of a CA overlap.`,
      remedy: `${step}. If the client no longer exists, revoke its certificate. ${see("clientCertificates")}`,
    };
  });
}
