// etcd's flags for logging: the outputs, and when a log file is replaced.

import { attempt } from "../../base/attempt.ts";
import { ConfigError } from "../../base/configError.ts";
import type { LogOutputs, LogRotation, LogTarget } from "../../telemetry/outputs.ts";
import type { ServeSettings } from "../settings/settings.ts";
import { isRecord } from "./configFile.ts";

/** systemd writes stderr to its journal. */
const streams: Readonly<Record<string, "stdout" | "stderr">> = {
  default: "stderr",
  "systemd/journal": "stderr",
  stderr: "stderr",
  "/dev/stderr": "stderr",
  stdout: "stdout",
  "/dev/stdout": "stdout",
};

export const isStream = (name: string): boolean => Object.hasOwn(streams, name);

/** The megabytes that a `maxsize` of 0 stands for in lumberjack, etcd's rotation library. */
const maxsizeDefault = 100;

export function logOutputs(settings: ServeSettings): LogOutputs {
  const names = settings.list("log-outputs");
  if (names.length > 1 && names.includes("default")) {
    throw new ConfigError('multi logoutput for "default" is not supported yet');
  }

  const rotation = settings.bool("enable-log-rotation") ? readRotation(settings) : undefined;
  const targets = names.map((name): LogTarget => {
    const stream = isStream(name) ? streams[name] : undefined;
    return stream === undefined ? { path: name, ...(rotation && { rotation }) } : { stream };
  });
  if (rotation !== undefined && targets.filter((target) => "path" in target).length !== 1) {
    throw new ConfigError("--log-outputs requires a single file path with --enable-log-rotation");
  }

  return { targets, format: settings.choice("log-format") === "json" ? "json" : "text" };
}

/**
 * Selects the log of `quorlet dev` if the log goes only to a terminal, and the user has chosen no
 * format.
 */
export function preferTextAtTerminal(settings: ServeSettings): ServeSettings {
  const isTerminal = logOutputs(settings).targets.every(
    (target) => "stream" in target && process[target.stream].isTTY,
  );
  if (!isTerminal || settings.isSet("log-format")) return settings;

  const level = settings.optional("log-level") ?? "warn";
  return settings.with("log-format", "console").with("log-level", level);
}

function readRotation(settings: ServeSettings): LogRotation {
  const flag = "log-rotation-config-json";
  const given: unknown = attempt(() => JSON.parse(settings.text(flag)));
  if (!isRecord(given)) throw settings.invalid(flag, "a JSON object");

  const number = (name: string): number => {
    const value = given[name] ?? 0;
    if (typeof value === "number" && Number.isInteger(value) && value >= 0) return value;
    throw settings.invalid(flag, `JSON whose ${name} is a whole number`);
  };
  const isOn = (name: string): boolean => {
    const value = given[name] ?? false;
    if (typeof value === "boolean") return value;
    throw settings.invalid(flag, `JSON whose ${name} is true or false`);
  };

  return {
    maxsize: number("maxsize") || maxsizeDefault,
    maxage: number("maxage"),
    maxbackups: number("maxbackups"),
    localtime: isOn("localtime"),
    compress: isOn("compress"),
  };
}
