// The rows of settings and quotas in Table.meta. Snapshot files have the "config/" rows in the
// bucket "quorlet", which etcd ignores. The use of quotas is counted again after a restore.
//
//   "config/setting/" name    →  the value in UTF-8 (protocol/config/values.ts)
//   "config/quota/" prefix    →  | most bytes | most keys |                  Infinity: no limit
//   "config/version"          →  | number of changes |
//   "quota-use"               →  | epoch | for each quota, in order: its `useFields` |     all f64 BE
import { asBuffer, toLatin1, utf8Text } from "../../base/bytes.ts";
import { findSetting } from "../../protocol/config/settings.ts";
import type { PrefixQuotas } from "../mvcc/prefixQuotas.ts";

export const configBucket = "quorlet";
/** "0" is the byte after "/". */
export const configKeys = { from: Buffer.from("config/"), to: Buffer.from("config0") };
const settingStart = "config/setting/";
const quotaStart = "config/quota/";
const versionName = "config/version";

export const settingKey = (name: string): Uint8Array => Buffer.from(settingStart + name);
export const quotaKey = (prefix: string): Uint8Array => Buffer.from(quotaStart + prefix, "latin1");
export const versionKey: Uint8Array = Buffer.from(versionName);
export const useKey: Uint8Array = Buffer.from("quota-use");

export const isConfigKey = (key: Uint8Array): boolean => toLatin1(key).startsWith("config/");

export type ConfigRow =
  | { readonly kind: "setting"; readonly name: string; readonly text: string }
  | {
      readonly kind: "quota";
      readonly prefix: string;
      readonly bytesMax: number;
      readonly keysMax: number;
    }
  | { readonly kind: "version"; readonly version: number };

/** @returns undefined for a row that this release does not know. */
export function readConfigRow(key: Uint8Array, value: Uint8Array): ConfigRow | undefined {
  const latin1 = toLatin1(key);
  const numberAt = (position: number): number => asBuffer(value).readDoubleBE(8 * position);
  if (latin1 === versionName && value.length === 8) {
    return { kind: "version", version: numberAt(0) };
  }

  if (latin1.startsWith(quotaStart) && value.length === 16) {
    const prefix = latin1.slice(quotaStart.length);
    return { kind: "quota", prefix, bytesMax: numberAt(0), keysMax: numberAt(1) };
  }

  const name = utf8Text(key).slice(settingStart.length);
  const isKnown = latin1.startsWith(settingStart) && findSetting(name) !== undefined;
  return isKnown ? { kind: "setting", name, text: utf8Text(value) } : undefined;
}

export function encodeNumbers(numbers: readonly number[]): Uint8Array {
  const view = new DataView(new ArrayBuffer(8 * numbers.length));
  for (let at = 0; at < numbers.length; at++) view.setFloat64(8 * at, numbers[at] ?? 0);
  return new Uint8Array(view.buffer);
}

/** All quotas share one row, since a batch of the store may change most of them. */
export function encodeUse({ epoch, all }: PrefixQuotas): Uint8Array {
  const view = new DataView(new ArrayBuffer(8 + 40 * all.length));
  view.setFloat64(0, epoch);

  let at = 8;
  for (const { rows, dataBytes, usedBytes, staleEpoch, countedEpoch } of all) {
    view.setFloat64(at, rows);
    view.setFloat64(at + 8, dataBytes);
    view.setFloat64(at + 16, usedBytes);
    view.setFloat64(at + 24, staleEpoch);
    view.setFloat64(at + 32, countedEpoch);
    at += 40;
  }
  return new Uint8Array(view.buffer);
}

const useFields = ["rows", "dataBytes", "usedBytes", "staleEpoch", "countedEpoch"] as const;

export function restoreUse(quotas: PrefixQuotas, row: Uint8Array): void {
  const bytes = asBuffer(row);
  quotas.epoch = bytes.readDoubleBE(0);

  let at = 8;
  for (const quota of quotas.all) {
    for (const field of useFields) {
      quota[field] = bytes.readDoubleBE(at);
      at += 8;
    }
  }
}
