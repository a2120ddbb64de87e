// What a member of `init` or `join` needs to serve enrollment and to renew its certificates.
import type { MemberSubject } from "./pkiDirectory.ts";

export interface EnrollmentSettings {
  /** The directory with the certificate authorities and the token records. */
  readonly directory: string;
  /** The names and lifetime with which the member's certificates are renewed. */
  readonly subject: MemberSubject;
  /** Whether a learner requests its own promotion. */
  readonly becomesVoter: boolean;
  /** The cluster that `--drill` created in this directory, in hexadecimal. */
  readonly drillClusterId?: string | undefined;
}
