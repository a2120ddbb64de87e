// Sizes, counts and amounts of history, as people write them. Members store the text that `format`
// returns, so every later release must parse it to the same value.
import { parseDuration } from "../../base/time/duration.ts";

export interface ValueType<T> {
  /** Completes "… must be". */
  readonly expected: string;
  /** @returns undefined for invalid text. */
  parse(text: string): T | undefined;
  format(value: T): string;
  /** Valid texts that may have been meant by a number without a unit. */
  suggest?(number: string): string;
}

/** Stands for no limit, in every type. */
export const off = "off";

const sizeUnits = ["k", "M", "G", "T"]
  .flatMap((letter, at) => [
    { name: `${letter}B`, bytes: 1_000 ** (at + 1) },
    { name: `${letter.toUpperCase()}iB`, bytes: 1_024 ** (at + 1) },
  ])
  .toReversed();

const positive = (value: number): number | undefined =>
  Number.isSafeInteger(value) && value > 0 ? value : undefined;

export const size: ValueType<number> = {
  expected: "a size such as 500MB or 2GiB",
  parse(text) {
    const [, number, unit = ""] = /^(\d+(?:\.\d+)?) ?([kmgt]i?)?b?$/i.exec(text) ?? [];
    const found = sizeUnits.find(({ name }) => name.toLowerCase() === `${unit.toLowerCase()}b`);
    return positive(found ? Math.round(Number(number) * found.bytes) : Number(number));
  },
  format(bytes) {
    const unit = sizeUnits.find((one) => bytes % one.bytes === 0);
    return unit ? `${bytes / unit.bytes}${unit.name}` : `${bytes}B`;
  },
  suggest: (number) => `${number}MB or ${number}GiB`,
};

export const count: ValueType<number> = {
  expected: "a positive integer",
  parse: (text) =>
    /^(\d+|\d{1,3}([,_]\d{3})+)$/.test(text)
      ? positive(Number(text.replace(/\D/g, "")))
      : undefined,
  format: String,
};

/** An amount of history. */
export type Retention =
  | { readonly mode: "periodic"; readonly periodMs: number }
  | { readonly mode: "revision"; readonly revisions: number };

const timeUnits = Object.entries({ h: 3_600_000, m: 60_000, s: 1_000, ms: 1 });

export const retention: ValueType<Retention> = {
  expected: 'a duration of at least 1s such as 72h or 7d, or a count such as "10000 revisions"',
  parse(text) {
    const revisions = count.parse(/^(\S+?) ?rev(?:ision)?s?$/.exec(text)?.[1] ?? "");
    if (revisions !== undefined) return { mode: "revision", revisions };

    const inHours = text.replace(/^(\d+(?:\.\d+)?)d/, (_, days) => `${24 * days}h`);
    const periodMs = positive(Math.round(parseDuration(inHours) ?? 0)) ?? 0;
    return periodMs >= 1_000 ? { mode: "periodic", periodMs } : undefined;
  },
  format(value) {
    if (value.mode === "revision") return `${value.revisions} revisions`;
    const [name, ms] = timeUnits.find(([, unit]) => value.periodMs % unit === 0) ?? ["ms", 1];
    return `${value.periodMs / ms}${name}`;
  },
  suggest: (number) => `${number}h or "${number} revisions"`,
};

/**
 * @param subject names the input in the error.
 * @returns undefined for "off".
 * @throws {RangeError}
 */
export function parseValue<T>(subject: string, type: ValueType<T>, given: string): T | undefined {
  const text = given.trim();
  if (text.toLowerCase() === off) return undefined;

  const value = type.parse(text);
  if (value !== undefined) return value;

  // Replacing an unknown unit could suggest a much smaller value, such as an hour for "1w".
  const [number] = /^[1-9]\d{0,8}$/.exec(text) ?? [];
  const meant = text === "0" ? off : number && type.suggest?.(number);
  const received = JSON.stringify(given.slice(0, 100));
  const advice = meant ? `. Did you mean ${meant}?` : "";
  throw new RangeError(
    `${subject} must be ${type.expected}, or ${off}; received ${received}${advice}`,
  );
}
