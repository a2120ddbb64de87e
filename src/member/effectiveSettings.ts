// The settings that are in force on this member: its own flags, and otherwise those of the cluster.
import { settingTable } from "../protocol/config/settings.ts";
import { off, retention, size } from "../protocol/config/values.ts";
import type { SettingOverride } from "../protocol/proto/configCodec.ts";
import type { AppliedState } from "./appliedState.ts";
import type { AutoCompaction, MemberSettings } from "./settings.ts";

export class EffectiveSettings {
  readonly #own: MemberSettings;
  readonly #state: AppliedState;

  constructor(own: MemberSettings, state: AppliedState) {
    this.#own = own;
    this.#state = state;
  }

  /** The storage quota, or Infinity if there is none. */
  get quotaBytes(): number {
    if (this.#hasOwnQuota) return this.#own.quota.bytes;
    return this.#state.current.config.values.storageQuota ?? Number.POSITIVE_INFINITY;
  }

  get autoCompaction(): AutoCompaction | undefined {
    if (this.#hasOwnRetention) return this.#own.autoCompaction;
    return this.#state.current.config.values.retention;
  }

  /** The flags that this member has, whether or not the cluster has their settings. */
  get overrides(): readonly SettingOverride[] {
    const { quota, autoCompaction } = this.#own;
    const overrides: SettingOverride[] = [];
    if (this.#hasOwnRetention) {
      const text = autoCompaction ? retention.format(autoCompaction) : off;
      overrides.push({ flag: settingTable.retention.flag, text });
    }
    if (this.#hasOwnQuota) {
      const text = Number.isFinite(quota.bytes) ? size.format(quota.bytes) : off;
      overrides.push({ flag: settingTable["storage-quota"].flag, text });
    }
    return overrides;
  }

  get #hasOwnQuota(): boolean {
    return this.#own.quota.bytes !== Number.POSITIVE_INFINITY || this.#own.turnedOff.quota;
  }

  get #hasOwnRetention(): boolean {
    return this.#own.autoCompaction !== undefined || this.#own.turnedOff.autoCompaction;
  }
}
