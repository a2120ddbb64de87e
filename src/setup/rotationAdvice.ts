// The advice to rotate the CAs after a member of a cluster from `init` is removed.
import { CertificateFileError, readCertificates } from "../net/certificateFiles.ts";

export const rotationAdvice = `The removed member had the cluster's CA keys. If its disk or a backup of it may
be read by others, run this on a remaining member's host:
  quorlet ca rotate --data-dir DIR`;

/** Whether a client's CA file belongs to a cluster that `init` created. */
export function isInitAuthority(file: string): boolean {
  try {
    return readCertificates(file).some(({ subject }) => /^CN=Quorlet client-ca\b/m.test(subject));
  } catch (error) {
    if (error instanceof CertificateFileError) return false;
    throw error;
  }
}
