// What a server flag has in addition to other flags, and the shorthands that define one.
import type { Overrides } from "../../base/withDefaults.ts";
import type { ServerSettings } from "../../server/settings.ts";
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
  /** The whole value is a path. `init` and `join` store it as an absolute one. */
  readonly isPath?: true;
  /** The value lists the names that a certificate may have, so an empty one deserves a warning. */
  readonly isAllowList?: true;
  /** It should be equal on all members, so the printed command to join repeats it. */
  readonly isShared?: true;
  /**
   * What `init` and `join` do with the flag, other than storing it for later starts.
   * - `refused`: it would replace their certificates or membership.
   * - `transient`: it applies to one start.
   */
  readonly inSetup?: "refused" | "transient";
  /** Converts the value to a server setting. Other flags are read by code in launch/serve. */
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

export const path = (help: string): ServerFlag => ({ ...flag("", help), isPath: true });

export const allowList = (help: string): ServerFlag => ({ ...list("", help), isAllowList: true });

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
export function marked<Name extends string>(
  mark: Partial<ServerFlag>,
  flags: Readonly<Record<Name, ServerFlag>>,
): Readonly<Record<Name, ServerFlag>> {
  const rows = Object.entries<ServerFlag>(flags).map(([name, one]) => [name, { ...one, ...mark }]);
  return Object.fromEntries(rows);
}
