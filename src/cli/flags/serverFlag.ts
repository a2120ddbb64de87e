// What a server flag has in addition to other flags, and the shorthands that define one.
import type { Overrides } from "../../base/withDefaults.ts";
import type { ServerSettings } from "../../server/host/settings.ts";
import type { Flag } from "./flag.ts";

export interface ServerFlag extends Flag {
  readonly fallback: string;
  readonly range?: readonly [min: number, max: number];
  /** A value other than the default is a warning or an error, and `help` is the reason. */
  readonly status?: "ignored" | "unsupported";
  /** The prefix `experimental-`, which the flag has in etcd 3.5, is also accepted. */
  readonly experimental?: true;
  /**
   * All values of a repeated flag are used, and are joined with commas. etcd's own flags must not
   * have this property: there, the last value replaces the others, also in lists of allowed names.
   */
  readonly repeatable?: true;
  /** Converts the value to a server setting. Other flags are read by code in cli/serve. */
  readonly sets?: (value: never) => Overrides<ServerSettings>;
}

export type ServerFlagTable = Readonly<Record<string, ServerFlag>>;

type Default = string | number | boolean;

/** The default determines the kind: `true`, `128`, `"5s"` or other text. */
export function flag(value: Default, help: string, range?: ServerFlag["range"]): ServerFlag {
  const common = { help, fallback: `${value}`, ...(range && { range }) };
  if (typeof value === "boolean") return { ...common, kind: "bool" };
  if (typeof value === "number") return { ...common, kind: "integer" };
  return { ...common, kind: /^\d+(ms|s|m|h)$/.test(value) ? "duration" : "text" };
}

/** A flag that sets one server setting. A duration is passed in milliseconds. */
export function setting<Value extends Default>(
  value: Value,
  help: string,
  sets: (value: Value extends boolean ? boolean : number) => Overrides<ServerSettings>,
  range?: ServerFlag["range"],
): ServerFlag {
  return { ...flag(value, help, range), sets };
}

export const list = (fallback: string, help: string): ServerFlag => ({
  kind: "list",
  help,
  fallback,
});

/** A list whose items may also be given with one flag each. */
export const repeatableList = (help: string): ServerFlag => ({
  ...list("", help),
  repeatable: true,
});

/** The first choice is the default. */
export function choice<const Choices extends readonly [string, ...string[]]>(
  choices: Choices,
  help: string,
): ServerFlag & { readonly choices: Choices } {
  return { ...flag(choices[0], help), choices };
}

/** Adds the same properties to several flags. */
export const marked = (mark: Partial<ServerFlag>, flags: ServerFlagTable): ServerFlagTable =>
  Object.fromEntries(Object.entries(flags).map(([name, one]) => [name, { ...one, ...mark }]));

/** @returns the key in the table for a name that the user wrote, without its dashes. */
export function resolveFlag(written: string, flags: ServerFlagTable): string | undefined {
  if (Object.hasOwn(flags, written)) return written;
  const name = written.replace(/^experimental-/, "");
  return flags[name]?.experimental ? name : undefined;
}
