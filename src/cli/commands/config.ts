// The commands config list, get, set and unset: the settings that a cluster replicates.

import {
  callConfig,
  findOverrides,
  listConfig,
  type MemberConfig,
  overridesText,
  surveyConfig,
} from "../../admin/clusterConfig.ts";
import { badArguments, onlyArgument } from "../../admin/failure.ts";
import { alignedLines } from "../../admin/text/columns.ts";
import { isRangeError } from "../../base/builtins.ts";
import { escapeControls } from "../../base/text/controlCharacters.ts";
import { toSetting } from "../../client/config.ts";
import { parsed } from "../../client/kv/results.ts";
import { normalizeSetting, requireSetting } from "../../protocol/config/settings.ts";
import {
  configPaths,
  type SettingStatus,
  settingRequest,
  settingResponse,
} from "../../protocol/proto/configCodec.ts";
import { Writer } from "../../protocol/proto/writer.ts";
import { type Call, command } from "../command.ts";

/** Runs `check`, and reports a RangeError from it as invalid arguments. */
export function checked<T>(check: () => T, reword = (message: string) => message): T {
  try {
    return check();
  } catch (error) {
    throw isRangeError(error) ? badArguments(reword(error.message)) : error;
  }
}

export function warn({ io }: Pick<Call, "io">, warnings: readonly string[]): void {
  for (const warning of warnings) io.writeError(`Warning: ${escapeControls(warning)}`);
}

const toSettingJson = (setting: SettingStatus, members: readonly MemberConfig[]) => ({
  ...toSetting(setting),
  overrides: findOverrides(setting.name, members).map(({ text, ...rest }) => ({
    ...rest,
    value: text,
  })),
});

export const list = command({}, async (call) => {
  if (call.words.length > 0) {
    throw badArguments(`config list takes no arguments, got "${call.words[0]}"; use config get`);
  }

  const cluster = await call.cluster();
  const { settings } = await listConfig(cluster);
  const members = await surveyConfig(cluster);
  const unknown = members.filter(({ config }) => !config).map(({ name }) => name);
  if (unknown.length > 0) warn(call, [`cannot read the flags of ${unknown.join(", ")}`]);

  const head = ["NAME", "VALUE", "OVERRIDDEN ON"];
  const rows = settings.map(({ name, text, isDefault }) => {
    const value = isDefault ? `${text} (default)` : text;
    const overrides = overridesText(findOverrides(name, members));
    return [name, value, overrides].map(escapeControls);
  });
  await call.print({
    simple: () => alignedLines([head, ...rows]),
    table: () => ({ head, rows }),
    json: () => ({ settings: settings.map((setting) => toSettingJson(setting, members)) }),
  });
});

export const get = command({}, async (call) => {
  const name = onlyArgument(call.words, "config get takes the name of one setting");
  const { fallback } = checked(() => requireSetting(name));
  const { settings } = await listConfig(await call.cluster());
  const setting = settings.find((one) => one.name === name) ?? {
    name,
    text: fallback,
    isDefault: true,
  };
  await call.print({ simple: () => [setting.text], json: () => toSetting(setting) });
});

export const set = command({}, async (call) => {
  const [name, ...value] = call.words;
  if (name === undefined || value.length === 0) {
    throw badArguments("config set takes a name and a value, as in: config set retention 72h");
  }
  await change(call, "set", { name, text: checked(() => normalizeSetting(name, value.join(" "))) });
});

export const unset = command({}, async (call) => {
  const name = onlyArgument(call.words, "config unset takes the name of one setting");
  checked(() => requireSetting(name));
  await change(call, "unset", { name, text: "" });
});

async function change(
  call: Omit<Call, "flags">,
  action: "set" | "unset",
  fields: Pick<SettingStatus, "name" | "text">,
): Promise<void> {
  const cluster = await call.cluster();
  const request = settingRequest.encode(new Writer(), fields);
  const response = await callConfig(cluster, configPaths[action], request);
  const { setting, warnings } = parsed(settingResponse.decode(response));

  // The change is made, so a failure of this survey must not fail the command.
  const members = await surveyConfig(cluster).catch(() => []);
  const overrides = overridesText(findOverrides(setting.name, members));
  warn(call, warnings);
  if (overrides) warn(call, [`a flag overrides this setting on ${overrides}`]);

  await call.print({
    simple: () => [
      escapeControls(`${setting.name} is ${setting.text}${setting.isDefault ? " (default)" : ""}`),
    ],
    json: () => ({ ...toSettingJson(setting, members), warnings }),
  });
}
