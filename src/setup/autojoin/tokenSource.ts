// The join tokens that a container gives to the others.
import type { LocalMember } from "../localMember.ts";

const tokenTtlMs = 300_000;
/** A reused token remains valid for longer than the default of --join-timeout. */
const tokenReuseMs = 180_000;

/**
 * Reuses tokens, so that a container that keeps restarting cannot reach the limit on their number.
 */
export function tokenSource(local: LocalMember): () => Promise<string> {
  let last = { token: "", ca: "", createdMs: 0 };
  return async () => {
    const ca = local.pki.read("peer-ca").cert;
    const nowMs = Date.now();
    if (ca !== last.ca || Math.abs(nowMs - last.createdMs) > tokenReuseMs) {
      last = { token: await local.createToken(tokenTtlMs), ca, createdMs: nowMs };
    }
    return last.token;
  };
}
