// The commands quota list, set and remove: the limits of prefixes.

import { callConfig, listQuotas, type QuotaList } from "../../admin/clusterConfig.ts";
import { badArguments, onlyArgument } from "../../admin/failure.ts";
import { stringToBytes } from "../../admin/text/byteStrings.ts";
import { nameText } from "../../admin/usage/nameText.ts";
import { toLatin1 } from "../../base/bytes.ts";
import { parseQuotaLimits, toQuota } from "../../client/config.ts";
import { parsed } from "../../client/kv/results.ts";
import {
  type QuotaRequest,
  quotaPaths,
  quotaRequest,
  quotaResponse,
} from "../../protocol/proto/configCodec.ts";
import { Writer } from "../../protocol/proto/writer.ts";
import { type Call, command } from "../command.ts";
import type { FlagTable } from "../flags/clientSyntax.ts";
import { quotaLines, quotaTable } from "../usage/usageText.ts";
import { checked, warn } from "./config.ts";

type QuotaCall = Omit<Call, "flags">;

const limitFlags = {
  bytes: { kind: "text", help: "most bytes, with history and overhead, such as 500MB; or off" },
  keys: { kind: "text", help: "most keys; or off" },
} as const satisfies FlagTable;

export const list = command({}, async (call) => {
  if (call.words.length > 0) {
    throw badArguments(`quota list takes no arguments, got "${call.words[0]}"`);
  }
  await print(call, await listQuotas(await call.cluster()));
});

export const set = command(limitFlags, async (call) => {
  const prefix = parsePrefix(call, "set");
  const { given } = call.line;
  if (!given.has("bytes") && !given.has("keys")) {
    throw badArguments("quota set requires --bytes or --keys");
  }

  const { bytes, keys } = call.flags;
  const wanted = { ...(given.has("bytes") && { bytes }), ...(given.has("keys") && { keys }) };
  const limits = checked(
    () => parseQuotaLimits(wanted),
    (message) => `--${message}`,
  );

  await print(call, await change(call, "set", { prefix, ...limits }));
});

export const remove = command({}, async (call) => {
  const prefix = parsePrefix(call, "remove");
  await change(call, "remove", { ...quotaRequest.zero, prefix });
  await call.print({ simple: () => [`Quota of ${nameText(prefix)} removed`], json: () => ({}) });
});

const parsePrefix = ({ words }: QuotaCall, action: string): string =>
  toLatin1(stringToBytes(onlyArgument(words, `quota ${action} takes one prefix`)));

async function change(
  call: QuotaCall,
  action: "set" | "remove",
  fields: QuotaRequest,
): Promise<QuotaList> {
  const request = quotaRequest.encode(new Writer(), fields);
  const response = await callConfig(await call.cluster(), quotaPaths[action], request);
  return parsed(quotaResponse.decode(response));
}

async function print(call: QuotaCall, { quotas, warnings }: QuotaList): Promise<void> {
  const { io } = call;
  warn(call, warnings);
  await call.print({
    simple: () => quotaLines(quotas, io.isTerminal ? io.columns : undefined),
    table: () => quotaTable(quotas),
    json: () => ({ quotas: quotas.map((quota) => toQuota(quota)), warnings }),
  });
}
