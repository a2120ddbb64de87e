// Reads a cluster's settings and quotas, and asks each member for the flags that override them.
import { EtcdError } from "../base/errors.ts";
import { isUnimplemented } from "../client/callError.ts";
import { parsed } from "../client/kv/results.ts";
import { findSetting } from "../protocol/config/settings.ts";
import {
  configListResponse,
  configPaths,
  listRequest,
  quotaPaths,
  quotaResponse,
  type SettingOverride,
} from "../protocol/proto/configCodec.ts";
import type { Malformed } from "../protocol/proto/reader.ts";
import { Writer } from "../protocol/proto/writer.ts";
import { advertisedUrls, fetchMemberList } from "./connection/callMethod.ts";
import type { ClusterConnection } from "./connection/clusterConnection.ts";
import { ExitCode, Failure } from "./failure.ts";

export type ConfigList = Exclude<ReturnType<typeof configListResponse.decode>, Malformed>;
export type QuotaList = Exclude<ReturnType<typeof quotaResponse.decode>, Malformed>;

/** @throws {EtcdError | Failure} */
export async function callConfig(
  cluster: ClusterConnection,
  path: string,
  request: Uint8Array,
): Promise<Uint8Array> {
  try {
    return await cluster.call(path, request);
  } catch (cause) {
    if (!isUnimplemented(cause)) throw cause;
    throw new Failure(
      "settings and quotas require Quorlet, but this server lacks them, as etcd does",
      ExitCode.error,
      { cause },
    );
  }
}

const list = (
  cluster: ClusterConnection,
  path: string,
  serializable: boolean,
): Promise<Uint8Array> =>
  callConfig(cluster, path, listRequest.encode(new Writer(), { serializable }));

export const listConfig = async (
  cluster: ClusterConnection,
  serializable = false,
): Promise<ConfigList> =>
  parsed(configListResponse.decode(await list(cluster, configPaths.list, serializable)));

export const listQuotas = async (cluster: ClusterConnection): Promise<QuotaList> =>
  parsed(quotaResponse.decode(await list(cluster, quotaPaths.list, false)));

/** @returns undefined if the endpoint is unreachable or rejects the request. */
async function listConfigAt(
  cluster: ClusterConnection,
  url: string,
): Promise<ConfigList | undefined> {
  using member = cluster.at(url);
  try {
    return await listConfig(member, true);
  } catch (error) {
    if (error instanceof EtcdError || error instanceof Failure) return undefined;
    throw error;
  }
}

export interface MemberConfig {
  readonly name: string;
  /** The member's settings, or undefined if it did not respond. */
  readonly config: ConfigList | undefined;
}

export async function surveyConfig(cluster: ClusterConnection): Promise<readonly MemberConfig[]> {
  const message = await fetchMemberList(cluster);
  const members = message.parts("members");

  // The given endpoints may be reachable from here when the advertised ones are not.
  const urls = new Set([...cluster.endpoints, ...advertisedUrls(cluster, message)]);
  const configs = await Promise.all([...urls].map((url) => listConfigAt(cluster, url)));

  return members
    .map((member) => ({
      name: member.text("name") || member.id("ID").toString(16),
      config: configs.find((one) => one?.header.memberId === member.id("ID")),
    }))
    .sort((a, b) => a.name.localeCompare(b.name, "en", { numeric: true }));
}

export type MemberOverride = SettingOverride & { readonly member: string };

/** The flags that replace a setting on some members. */
export const findOverrides = (
  setting: string,
  members: readonly MemberConfig[],
): readonly MemberOverride[] =>
  members.flatMap(({ name, config }) =>
    (config?.overrides ?? [])
      .filter(({ flag }) => flag === findSetting(setting)?.flag)
      .map((override) => ({ member: name, ...override })),
  );

/** Returns a text such as "m1, m2: 1h (--auto-compaction-retention)". */
export function overridesText(overrides: readonly MemberOverride[]): string {
  const texts = [...new Set(overrides.map(({ text }) => text))].map((value) => {
    const names = overrides.filter(({ text }) => text === value).map(({ member }) => member);
    return `${names.join(", ")}: ${value}`;
  });
  return overrides[0] ? `${texts.join("; ")} (--${overrides[0].flag})` : "";
}
