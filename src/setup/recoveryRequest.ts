// What `--from-backup` is to restore, and as which member.

import type { RestoreTarget } from "../backup/restorePoint.ts";
import type { Address } from "../net/address.ts";
import type { StoreEngine } from "../storage/engineNames.ts";
import type { ConfiguredMember } from "./prepare.ts";

export interface RecoveryRequest {
  /**
   * Equal flags give the same ID. It is recorded, so that a repeated command restores only once.
   */
  readonly id: string;
  readonly location: string;
  readonly keyFile: string | undefined;
  readonly target: RestoreTarget;
  /** Whether the original cluster keeps running, and keeps its backup. */
  readonly isDrill: boolean;
  /** This is set for `autojoin`, whose flags may be left over from an earlier recovery. */
  readonly unattended?: { readonly newestPeriod: number | undefined };
}

export interface RecoveredMember {
  readonly name: string;
  readonly peerUrls: readonly string[];
  readonly listenPeers: readonly Address[];
  readonly walDir?: string | undefined;
  readonly storeEngine: StoreEngine;
}

export interface Recovery {
  readonly request: RecoveryRequest;
  readonly member: RecoveredMember & Pick<ConfiguredMember, "checkHost">;
}
