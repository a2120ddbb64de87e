// Remembers the routes on which a proxy has rejected the login or asked for a pause. During the
// pause, `dial` repeats the error without sending anything, so no retry loop needs these rules.
import type { IncomingMessage } from "node:http";
import { ConnectFailure, type OwnCode } from "./connectFailure.ts";

/** A maintenance page may ask for hours, but a member must return soon after its proxy does. */
export const retryAfterMsMax = 30_000;
/** Accounts are often locked after a few failed logins. The pause doubles with each of them. */
export const loginPauseMsMin = 60_000;
export const loginPauseMsMax = 600_000;

interface Pause {
  readonly code: OwnCode;
  readonly reason: string;
  readonly durationMs: number;
  readonly endMs: number;
}

/** The last pause of each route, which is a URL or a proxy with its login and one target. */
const pauses = new Map<string, Pause>();

const isActive = (pause: Pause): boolean => performance.now() < pause.endMs;

export function throwIfPaused(route: string): void {
  const pause = pauses.get(route);
  if (pause === undefined || !isActive(pause)) return;
  throw new ConnectFailure("proxy", pause.code, pause.reason);
}

export function resetBackoff(route: string): void {
  pauses.delete(route);
}

export function pauseAfterFailedLogin(route: string, reason: string): void {
  const last = pauses.get(route);
  // Attempts that were sent together count as one.
  if (last !== undefined && isActive(last)) return;

  const durationMs = Math.max(loginPauseMsMin, 2 * (last?.durationMs ?? 0));
  startPause(route, "PROXY_LOGIN_REJECTED", reason, Math.min(durationMs, loginPauseMsMax));
}

/** A response without Retry-After starts no pause, so connections return at once after a reload. */
export function obeyRetryAfter(route: string, reason: string, response: IncomingMessage): void {
  if (response.statusCode !== 429 && response.statusCode !== 503) return;

  const durationMs = Math.min(parseRetryAfter(response), retryAfterMsMax);
  if (durationMs > 0) startPause(route, "PROXY_FAILED", reason, durationMs);
}

function startPause(route: string, code: OwnCode, reason: string, durationMs: number): void {
  pauses.set(route, { code, reason, durationMs, endMs: performance.now() + durationMs });
}

/** @returns milliseconds, or NaN if the header is missing or invalid (RFC 9110, 10.2.3). */
function parseRetryAfter({ headers }: IncomingMessage): number {
  const text = headers["retry-after"] ?? "";
  if (/^\d+$/.test(text)) return 1_000 * Number(text);

  // The proxy's clock may differ from this host's.
  const sentMs = Date.parse(headers.date ?? "") || Date.now();
  return Date.parse(text) - sentMs;
}
