// The CAs and the trust state of a new member, and a wall clock that the test sets.
import { cpSync } from "node:fs";
import type { TestContext } from "node:test";
import { tempDir } from "../../../bench/harness/tempDir.ts";
import { silentLog } from "../../../src/base/ports.ts";
import { PkiDirectory } from "../../../src/pki/pkiDirectory.ts";
import { TrustStore } from "../../../src/server/enrollment/trustStore.ts";

export const hourMs = 3_600_000;
export const subject = { commonName: "member", hosts: ["127.0.0.1"], validMs: 24 * hourMs };

const original = new PkiDirectory(tempDir());
await original.createAuthorities();
await original.renew(subject);

export function trustedMember(): { pki: PkiDirectory; store: TrustStore } {
  const pki = new PkiDirectory(tempDir());
  cpSync(original.path, pki.path, { recursive: true });
  return { pki, store: new TrustStore(pki, subject, silentLog) };
}

/** Starts at a whole second, since certificates have no fractions. */
export function stoppedClock(t: TestContext): { nowMs: number } {
  const { now } = Date;
  const clock = { nowMs: Math.ceil(now() / 1_000) * 1_000 };
  Date.now = () => clock.nowMs;
  t.after(() => {
    Date.now = now;
  });
  return clock;
}
