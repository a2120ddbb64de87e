// The replicated settings and quotas, and the commands that change them. They are not keys, so they
// change neither the revision nor a hash.

import { assert } from "../../base/assert.ts";
import { utf8Bytes } from "../../base/bytes.ts";
import { EtcdError, errMalformed, StatusCode } from "../../base/errors.ts";
import { settingTable, userOfSetting } from "../../protocol/config/settings.ts";
import { type Retention, retention } from "../../protocol/config/values.ts";
import {
  QuotaLimit,
  type QuotaStatus,
  quotaRequest,
  settingRequest,
} from "../../protocol/proto/configCodec.ts";
import { Malformed } from "../../protocol/proto/reader.ts";
import { type Engine, Table } from "../../storage/engine.ts";
import { recordDigest } from "../mvcc/checksums/digest.ts";
import type { PrefixQuota } from "../mvcc/prefixQuotas.ts";
import type { Store } from "../mvcc/store.ts";
import {
  configKeys,
  encodeNumbers,
  encodeUse,
  quotaKey,
  readConfigRow,
  restoreUse,
  settingKey,
  useKey,
  versionKey,
} from "./configRows.ts";
import { prefixText } from "./quotaChecks.ts";
import { applyCount, quotaCounts } from "./quotaCounts.ts";

/** These limits decide the outcome of commands, so raising one needs a new feature level. */
export const settingsMax = 5_000;
export const quotasMax = 10_000;

/** A missing field means no limit. */
export interface UserLimit {
  readonly requestsPerSecond?: number | undefined;
  /** The limit counts both requests and responses. */
  readonly bytesPerSecond?: number | undefined;
  readonly watchers?: number | undefined;
}

/** A value is undefined if its setting is off. */
export interface ConfigValues {
  readonly retention: Retention | undefined;
  readonly retentionMin: Retention | undefined;
  readonly storageQuota: number | undefined;
  readonly userLimits: ReadonlyMap<string, UserLimit>;
}

export class ClusterConfig {
  readonly #store: Store;
  readonly #settings = new Map<string, string>();
  #version = 0;
  #digest: { readonly version: number; readonly value: number } | undefined;
  #values: ConfigValues | undefined;

  constructor(engine: Engine, store: Store) {
    this.#store = store;
    engine.scan({ table: Table.meta, ...configKeys }, (key, value) => {
      const row = readConfigRow(key, value);
      assert(row !== undefined, "unknown format of a setting or quota");
      if (row.kind === "version") {
        this.#version = row.version;
      } else if (row.kind === "setting") {
        this.#settings.set(row.name, row.text);
      } else {
        const quota = store.quotas.add(row.prefix);
        quota.bytesMax = row.bytesMax;
        quota.keysMax = row.keysMax;
      }
      return true;
    });

    const use = engine.get(Table.meta, useKey);
    if (use !== undefined) restoreUse(store.quotas, use);
    store.quotas.hasChanged = false;
    store.quotas.whenCompacted = () => whenCompacted(this.values);
  }

  /** Rises with each change of a setting or of a quota's limits; 0 before the first. */
  get version(): number {
    return this.#version;
  }

  /** The digest of the settings and of the quotas' limits. */
  get digest(): number {
    if (this.#digest?.version !== this.#version) {
      let value = 0;
      for (const [name, text] of this.#settings) value ^= recordDigest(name, text);
      for (const { prefix, bytesMax, keysMax } of this.#store.quotas.all) {
        value ^= recordDigest(prefix, bytesMax, keysMax);
      }
      this.#digest = { version: this.#version, value: value >>> 0 };
    }
    return this.#digest.value;
  }

  /** The settings that are set, by name. */
  get settings(): ReadonlyMap<string, string> {
    return this.#settings;
  }

  /** The object is replaced when a setting changes. */
  get values(): ConfigValues {
    this.#values ??= parseSettings(this.#settings);
    return this.#values;
  }

  /** Returns the quotas in the order of their prefixes. */
  quotas(): readonly QuotaStatus[] {
    return this.#store.quotas.all.map(buildQuotaStatus);
  }

  /** An empty text unsets the setting. The proposer has validated the name and the text. */
  changeSetting(body: Uint8Array): EtcdError | undefined {
    const request = settingRequest.decode(body);
    if (request instanceof Malformed) return errMalformed(request.reason);
    const { name, text } = request;
    if (text === (this.#settings.get(name) ?? "")) return undefined;

    // Only per-user settings can grow in number. The others may be needed to clear an alarm.
    const isAdded = !this.#settings.has(name) && userOfSetting(name) !== undefined;
    if (isAdded && this.#settings.size >= settingsMax) {
      return errConflict(`a cluster can have at most ${settingsMax} settings`);
    }

    if (text === "") this.#settings.delete(name);
    else this.#settings.set(name, text);
    this.#values = undefined;
    this.#stageChange(settingKey(name), text === "" ? undefined : utf8Bytes(text));
    return undefined;
  }

  /** A request without limits removes the quota. */
  changeQuota(body: Uint8Array): EtcdError | undefined {
    const request = quotaRequest.decode(body);
    if (request instanceof Malformed) return errMalformed(request.reason);

    const { quotas } = this.#store;
    const { prefix } = request;
    const found = quotas.overlapping(prefix);
    if (request.bytesMax === QuotaLimit.unchanged && request.keysMax === QuotaLimit.unchanged) {
      if (found?.prefix !== prefix) return errNoQuota(prefix);
      quotas.remove(found);
      this.#stageChange(quotaKey(prefix), undefined);
      return undefined;
    }

    if (found !== undefined && found.prefix !== prefix) {
      return errConflict(
        `quotas must not overlap, but ${prefixText(prefix)} overlaps the quota of ${prefixText(found.prefix)}`,
      );
    }
    const bytesMax = resolveLimit(request.bytesMax, found?.bytesMax);
    const keysMax = resolveLimit(request.keysMax, found?.keysMax);
    if (!Number.isFinite(Math.min(bytesMax, keysMax))) return errNoLimit;
    if (found === undefined && quotas.all.length >= quotasMax) {
      return errConflict(`a cluster can have at most ${quotasMax} quotas`);
    }
    if (found?.bytesMax === bytesMax && found.keysMax === keysMax) return undefined;

    const quota = found ?? quotas.add(prefix);
    if (found === undefined) quota.isNew = true;
    quota.bytesMax = bytesMax;
    quota.keysMax = keysMax;
    this.#stageChange(quotaKey(prefix), encodeNumbers([bytesMax, keysMax]));
    return undefined;
  }

  applyCounts(body: Uint8Array): EtcdError | undefined {
    const request = quotaCounts.decode(body);
    if (request instanceof Malformed) return errMalformed(request.reason);
    for (const count of request.counts) applyCount(this.#store.quotas, count);
    return undefined;
  }

  /** Adds the use of the quotas to the store's next batch. */
  stageUse(): void {
    const { quotas } = this.#store;
    if (quotas.hasChanged) this.#store.stage(Table.meta, useKey, encodeUse(quotas));
    quotas.hasChanged = false;
  }

  #stageChange(key: Uint8Array, value: Uint8Array | undefined): void {
    this.#store.stage(Table.meta, key, value);
    this.#version++;
    this.#store.stage(Table.meta, versionKey, encodeNumbers([this.#version]));
  }
}

const errConflict = (reason: string): EtcdError =>
  new EtcdError(StatusCode.failedPrecondition, `quorlet: ${reason}`);

export const errNoLimit = new EtcdError(
  StatusCode.invalidArgument,
  "quorlet: a quota must limit the bytes or the keys; to limit neither, remove it",
);

export const errNoQuota = (prefix: string): EtcdError =>
  new EtcdError(StatusCode.notFound, `quorlet: the prefix ${prefixText(prefix)} has no quota`);

function whenCompacted(values: ConfigValues): string {
  const kept = values.retentionMin ?? values.retention;
  if (kept === undefined) return "at the next compaction";
  const setting = values.retentionMin ? "retention-min" : "retention";
  return `after about ${retention.format(kept)} (${setting})`;
}

function resolveLimit(requested: number, before = Number.POSITIVE_INFINITY): number {
  if (requested === QuotaLimit.unchanged) return before;
  return requested === QuotaLimit.none ? Number.POSITIVE_INFINITY : requested;
}

function buildQuotaStatus(quota: PrefixQuota): QuotaStatus {
  const { prefix, usedBytes, dataBytes, keys } = quota;
  const bytesMax = Number.isFinite(quota.bytesMax) ? quota.bytesMax : 0;
  const keysMax = Number.isFinite(quota.keysMax) ? quota.keysMax : 0;
  return { prefix, bytesMax, keysMax, usedBytes, dataBytes, keys, isCounting: !quota.isCounted };
}

function parseSettings(settings: ReadonlyMap<string, string>): ConfigValues {
  type Table = typeof settingTable;
  const read = <Name extends keyof Table>(name: Name, user = "") => {
    const { type, fallback } = settingTable[name];
    const text = settings.get(name.replace("NAME", () => user)) ?? fallback;
    return type.parse(text) as ReturnType<Table[Name]["type"]["parse"]>;
  };

  const users = new Set([...settings.keys()].flatMap((name) => userOfSetting(name) ?? []));
  const readUserLimit = (user: string): UserLimit => ({
    requestsPerSecond: read("user.NAME.requests-per-second", user),
    bytesPerSecond: read("user.NAME.bytes-per-second", user),
    watchers: read("user.NAME.watchers", user),
  });

  return {
    retention: read("retention"),
    retentionMin: read("retention-min"),
    storageQuota: read("storage-quota"),
    userLimits: new Map([...users].map((user) => [user, readUserLimit(user)])),
  };
}
