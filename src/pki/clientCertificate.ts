// What a client certificate of a cluster from `init` says about itself: whether it may be renewed,
// and which revocations apply to it (docs/internals/enrollment.md).
//
// A certificate and its renewals are a family, and their serial numbers share the first ten bytes.
// The other facts are alternative names in the reserved domain `invalid`.
//
// A remotely issued certificate names the families of its issuers, so a revocation applies to
// descendants without any record of them. Members also mark the listed descendants.
import { createHash, type X509Certificate } from "node:crypto";
import { commonNameIn } from "../net/remoteCertificate.ts";
import { type ClientTerms, parseClientTerms } from "../protocol/clientTerms.ts";

/**
 * A name in the certificates that commands with --data-dir issue themselves, which are not listed.
 */
export const localCommandHost = "local-command.invalid";

export const isClientName = (name: string): boolean => /^\P{Cc}{1,64}$/u.test(name);

export const serialOf = ({ serialNumber }: X509Certificate): string => serialNumber.toLowerCase();

export const familyOf = (serial: string): string => serial.slice(0, 20);

/** A user's name in a form that is valid in a host name. */
export const nameLabel = (name: string): string =>
  `user-${createHash("sha256").update(name).digest("hex").slice(0, 20)}`;

/** Returns the alternative names from which `parseClientTerms` reads these terms. */
export const hostsFor = ({
  isRenewable,
  origins,
}: Omit<ClientTerms, "lifetimeMs">): readonly string[] => [
  isRenewable ? "renewable.invalid" : "non-renewable.invalid",
  ...origins.map((origin) => `${origin}.origin.invalid`),
];

/** The origins of a certificate that is issued to the holder of this one. */
export function originsFrom(certificate: X509Certificate): readonly string[] {
  const own = [familyOf(serialOf(certificate)), nameLabel(commonNameIn(certificate) ?? "")];
  return [...new Set([...parseClientTerms(certificate).origins, ...own])];
}
