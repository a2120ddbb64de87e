// Messages of quorlet.Config and quorlet.Quota. config.proto describes their fields.
import { fromLatin1, toLatin1 } from "../../base/bytes.ts";
import {
  bool,
  bytes,
  integer,
  mapped,
  message,
  repeated,
  response,
  string,
  strings,
  type ValueOf,
} from "./schema.ts";

export const configPaths = {
  list: "/quorlet.Config/List",
  set: "/quorlet.Config/Set",
  unset: "/quorlet.Config/Unset",
} as const;

export const quotaPaths = {
  list: "/quorlet.Quota/List",
  set: "/quorlet.Quota/Set",
  remove: "/quorlet.Quota/Remove",
} as const;

/** The List request of both services. */
export const listRequest = message({ serializable: bool });

const setting = message({ name: string, text: string, isDefault: bool });
export type SettingStatus = ValueOf<typeof setting>;
const override = message({ flag: string, text: string });
export type SettingOverride = ValueOf<typeof override>;

export const configListResponse = response({
  settings: repeated(setting),
  overrides: repeated(override),
  historyRevisions: integer,
  historyMs: integer,
  earlyCompactions: integer,
});
/** The request of Set and, without a text, of Unset. It is also the command in the log. */
export const settingRequest = message({ name: string, text: string });
export const settingResponse = response({ setting, warnings: strings });

/** Bytes as a latin1 string. */
export const prefixField = mapped(bytes, toLatin1, fromLatin1);

const quota = message({
  prefix: prefixField,
  bytesMax: integer,
  keysMax: integer,
  usedBytes: integer,
  dataBytes: integer,
  keys: integer,
  isCounting: bool,
});
export type QuotaStatus = ValueOf<typeof quota>;

/** The request of Set and, without limits, of Remove. It is also the command in the log. */
export const quotaRequest = message({ prefix: prefixField, bytesMax: integer, keysMax: integer });
export type QuotaRequest = ValueOf<typeof quotaRequest>;
/** Special values of a limit in that request. */
export const QuotaLimit = { unchanged: 0, none: -1 } as const;
export const quotaResponse = response({ quotas: repeated(quota), warnings: strings });

/** The used share of whichever limit is nearer. */
export function quotaShare({ usedBytes, bytesMax, keys, keysMax }: QuotaStatus): number {
  const bytesShare = bytesMax === 0 ? 0 : usedBytes / bytesMax;
  const keysShare = keysMax === 0 ? 0 : keys / keysMax;
  return Math.max(bytesShare, keysShare);
}

export const isShareOfKeys = (quota: QuotaStatus): boolean =>
  quota.keysMax > 0 && quota.keys / quota.keysMax === quotaShare(quota);

/** From this share on, `doctor` and the dashboard warn. */
export const quotaWarningShare = 0.8;
