// Checks the cluster's settings and quotas: flags that override them, prefixes that are nearly
// full, and a retention that the store cannot hold. Without the role root, only readable quotas are
// checked.

import { EtcdError, StatusCode } from "../../base/errors.ts";
import { escapeControls } from "../../base/text/controlCharacters.ts";
import { durationText } from "../../base/time/duration.ts";
import { settingTable } from "../../protocol/config/settings.ts";
import { retention } from "../../protocol/config/values.ts";
import { isShareOfKeys, quotaShare, quotaWarningShare } from "../../protocol/proto/configCodec.ts";
import {
  findOverrides,
  listConfig,
  listQuotas,
  type MemberConfig,
  overridesText,
  type QuotaList,
} from "../clusterConfig.ts";
import type { ClusterConnection } from "../connection/clusterConnection.ts";
import { Failure } from "../failure.ts";
import type { CommandText } from "../text/commandText.ts";
import { nameText } from "../usage/nameText.ts";
import type { Problem } from "./comparison.ts";
import type { Inquiry } from "./inquiry.ts";
import type { MemberState, Members } from "./memberState.ts";
import { see } from "./runbooks.ts";

/** Works without a quorum. */
export async function policyProblems(
  inquiry: Inquiry,
  members: Members,
  commandText: CommandText,
): Promise<readonly Problem[]> {
  const rank = ({ id, status }: MemberState): number => (status?.leader === id ? 0 : 1);
  // The leader has the latest state, and it is the member that compacts.
  const reachable = members
    .filter(({ status }) => status && !status.agreement?.isIsolated)
    .sort((a, b) => rank(a) - rank(b));

  const read = async <T>(
    member: MemberState | undefined,
    checks: string,
    list: (member: ClusterConnection, serializable: boolean) => Promise<T>,
  ): Promise<T | undefined> => {
    if (member?.status?.url === undefined) return undefined;
    const result = await inquiry.at(member.status.url, (one) => list(one, true), { isLast: true });
    if (!(result instanceof Failure)) return result;

    // etcd, which reports no memory budget either, has nothing to check.
    const { cause } = result;
    const isUnknown = cause instanceof EtcdError && cause.code === StatusCode.unimplemented;
    const reason = (isUnknown ? cause : result).message;
    if (!isUnknown || member.status.memory) {
      inquiry.skipped.push({ checks, member: member.name, reason });
    }
    return undefined;
  };

  const [quotas, ...configs] = await Promise.all([
    read(reachable[0], "the quotas of prefixes", listQuotas),
    ...reachable.map(async (member) => ({
      name: member.name,
      config: await read(member, "the cluster's settings and the retention", listConfig),
    })),
  ]);

  const prefixProblems = quotas ? quotaProblems(quotas, commandText) : [];
  return [...prefixProblems, ...overrideProblems(configs), ...retentionProblems(configs)];
}

function* quotaProblems(
  { quotas, warnings }: QuotaList,
  commandText: CommandText,
): Generator<Problem> {
  for (const quota of quotas.filter((one) => quotaShare(one) >= quotaWarningShare)) {
    const prefix = nameText(quota.prefix);
    const isKeyLimit = isShareOfKeys(quota);
    yield {
      problem: `The prefix ${prefix} uses ${Math.floor(100 * quotaShare(quota))}% of its quota of ${isKeyLimit ? "keys" : "bytes"}.`,
      remedy: `"${commandText("du", prefix)}" shows what fills it. Delete keys, or raise the limit with quota set.${isKeyLimit ? "" : " With retention-min, older history is compacted to free space."}`,
    };
  }

  for (const warning of warnings) {
    yield {
      problem: `${warning.replace(/^./, (letter) => letter.toUpperCase())}.`,
      remedy: `Lower the quotas with quota set, or provide that much space. ${see("quotas")}`,
    };
  }
}

/** A flag is no problem while the cluster has no such setting. */
function* overrideProblems(members: readonly MemberConfig[]): Generator<Problem> {
  const reported = new Set<string>();
  const settings = members.find((one) => one.config)?.config?.settings ?? [];
  for (const { name, text, isDefault } of settings) {
    const overrides = findOverrides(name, members);
    const flag = overrides[0]?.flag;
    if (isDefault || flag === undefined || reported.has(flag)) continue;
    reported.add(flag);

    yield {
      problem: escapeControls(
        `The setting ${name} is ${text}, but a flag overrides it on ${overridesText(overrides)}.`,
      ),
      remedy: `Remove --${flag} there, and restart those members one at a time. ${see("settings")}`,
    };
  }
}

function* retentionProblems(members: readonly MemberConfig[]): Generator<Problem> {
  const config = members[0]?.config;
  if (!config || !members.some((member) => member.config?.earlyCompactions)) return;

  const { settings, overrides, historyMs, historyRevisions } = config;
  const { text = "" } =
    overrides.find(({ flag }) => flag === settingTable.retention.flag) ??
    settings.find(({ name }) => name === "retention") ??
    {};
  const wanted = retention.parse(text);
  if (wanted === undefined) return;

  const isByTime = wanted.mode === "periodic";
  const isMet = isByTime
    ? historyMs === 0 || historyMs >= wanted.periodMs
    : historyRevisions >= wanted.revisions;
  if (isMet) return;

  const kept = isByTime
    ? durationText(1_000 * Math.round(historyMs / 1_000))
    : `${historyRevisions} revisions`;
  yield {
    problem: `The retention of ${text} is not met: history was compacted early because space was short, and only ${kept} of it remain.`,
    remedy: `The log of a voter names the limit. Raise it, or lower retention with config set. ${see("freeSpace")}`,
  };
}
