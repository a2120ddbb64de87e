// The part of the client that registrations, leader loops and live views use.
import type { KeyStore } from "../concurrency/keyStore.ts";
import type { CallOptions } from "../connection/channel.ts";
import type { CleanupTimeout } from "./cleanupTimeout.ts";

export interface HelperStore extends KeyStore {
  /**
   * This watch fails when it is interrupted, instead of resuming. The helper can then report the
   * outage, and check that the cluster was not restored to an earlier revision meanwhile.
   */
  readonly watch: KeyStore["watch"];
  readonly cleanupTimeout: CleanupTimeout;
  /** Called for each error of a helper that has no `onError`. */
  readonly onUnreported: () => void;
  historyId(options: CallOptions): Promise<string | undefined>;
  revokeLease(id: bigint, options: CallOptions): Promise<void>;
}
