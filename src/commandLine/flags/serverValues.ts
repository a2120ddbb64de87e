// Parses the values of settings: Go's numbers and bools, and YAML's spellings of them.
import { parseDuration } from "../../base/time/duration.ts";
import type { ServerFlag } from "./serverFlag.ts";

/** @returns undefined for an invalid value, as the other functions here do. */
export function parseBool(text: string): boolean | undefined {
  const word = text.trim().toLowerCase();
  if (["true", "t", "1", "yes", "on"].includes(word)) return true;
  return ["false", "f", "0", "no", "off"].includes(word) ? false : undefined;
}

/** 10000, 10_000, 0x2710 and 1e4 are equal. So is 023420, which Go reads as octal. */
export function parseInteger(text: string): number | undefined {
  const digits = text.trim().replaceAll(/(?<=\w)_(?=\w)/g, "");
  const value = Number(digits.replace(/^0(?=\d)/, "0o"));
  return digits !== "" && Number.isInteger(value) ? value : undefined;
}

/** The values between commas, trimmed and without repetitions. */
export function splitCommaList(text: string): readonly string[] {
  const parts = text.split(",").map((part) => part.trim());
  return [...new Set(parts)].filter((part) => part !== "");
}

export const valueKinds = {
  bool: { parse: parseBool, wanted: "true or false" },
  integer: { parse: parseInteger, wanted: "a whole number" },
  duration: { parse: parseDuration, wanted: "a duration such as 500ms, 10s or 1h30m" },
};

/** Whether a text means the flag's default, however it is written: "FALSE", "0s", "2h0m0s". */
export function meansDefault({ kind, fallback }: ServerFlag, text: string): boolean {
  if (kind !== "text" && kind !== "list") {
    return valueKinds[kind].parse(text) === valueKinds[kind].parse(fallback);
  }

  // The retention has the type text, but "0" and "0s" are equal.
  const duration = parseDuration(fallback);
  if (duration !== undefined) return parseDuration(text) === duration;
  return splitCommaList(text).join() === splitCommaList(fallback).join();
}
