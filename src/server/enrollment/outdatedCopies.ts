// Finds the clients that start again and again from a copy of the same certificate, as in a checkout
// or a temporary volume. They lose each renewal, so it must not end the warning about their expiry.
//
// Only this member's memory has the result. After a restart, the client's next renewal restores it.
import { familyOf } from "../../pki/clientCertificate.ts";
import {
  type CertificateRecord,
  listedIssueMs,
  retentionMs,
  type TrustState,
} from "../../pki/trustState.ts";

/** Hosts that were given the same certificate renew it at about the same time, and keep the result. */
const simultaneousMs = 600_000;

type Copy = Pick<CertificateRecord, "serial" | "expiresMs" | "generation">;

export class OutdatedCopies {
  /** The copy of each family, and the time of its last renewal. */
  readonly #families = new Map<string, { readonly copy: Copy; readonly renewedMs: number }>();

  /** @param family the listed records of the family of the certificate that was renewed. */
  onRenewal(copy: Copy, family: readonly CertificateRecord[], nowMs: number): void {
    const wasRenewedBefore = family.some(
      (one) => one.expiresMs > copy.expiresMs && listedIssueMs(one) < nowMs - simultaneousMs,
    );
    if (!wasRenewedBefore) return;

    this.#removeExpired(nowMs);
    this.#families.set(familyOf(copy.serial), { copy, renewedMs: nowMs });
  }

  /**
   * Lets the lost renewals end when their copy does. A later renewal counts again, because it may be
   * that of the original.
   */
  discountRenewals(state: TrustState, nowMs: number): TrustState {
    this.#removeExpired(nowMs);
    const certificates = state.certificates.map((one) => {
      const found = this.#families.get(familyOf(one.serial));
      if (found === undefined || listedIssueMs(one) > found.renewedMs) return one;
      return { ...one, expiresMs: found.copy.expiresMs, generation: found.copy.generation };
    });
    return { ...state, certificates };
  }

  #removeExpired(nowMs: number): void {
    for (const [id, { copy }] of this.#families) {
      if (nowMs >= copy.expiresMs + retentionMs) this.#families.delete(id);
    }
  }
}
