// What a server flag has in addition to other flags, and the shorthands that define one.
import type { Flag } from "./flag.ts";

export interface ServerFlag extends Flag {
  readonly fallback: string;
  readonly range?: readonly [min: number, max: number];
  /** A value other than the default is a warning or an error, and `help` is the reason. */
  readonly status?: "ignored" | "unsupported";
  /** The prefix `experimental-`, which the flag has in etcd 3.5, is also accepted. */
  readonly experimental?: true;
  /**
   * All values of a repeated flag are used, and are joined with this text. etcd's own flags must
   * not have it: there, the last value replaces the others, also in lists of allowed names.
   */
  readonly separator?: string;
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
}

export type ServerFlagTable = Readonly<Record<string, ServerFlag>>;

export type FlagName<Table> = keyof Table & string;

/** The names of the flags whose rows have these properties. */
export type NameOf<Table, Row> = {
  [Name in FlagName<Table>]: Table[Name] extends Row ? Name : never;
}[FlagName<Table>];

/** One table with the flags of all tables in a union. */
export type Merged<Tables> = (Tables extends unknown ? (table: Tables) => void : never) extends (
  table: infer All,
) => void
  ? All
  : never;

export const flagNames = <Table extends object>(table: Table): readonly FlagName<Table>[] =>
  Object.keys(table) as FlagName<Table>[];

type Default = string | number | boolean;
type Row<Kind extends Flag["kind"]> = ServerFlag & { readonly kind: Kind };
type TextKind<Text> = Text extends `${number}${"ms" | "s" | "m" | "h"}` ? "duration" : "text";
type RowOf<Value> = Row<
  Value extends boolean ? "bool" : Value extends number ? "integer" : TextKind<Value>
>;

/** The default determines the kind: `true`, `128`, `"5s"` or other text. */
export function flag<Value extends Default>(
  value: Value,
  help: string,
  range?: ServerFlag["range"],
): RowOf<Value> {
  let kind: Flag["kind"] = /^\d+(ms|s|m|h)$/.test(`${value}`) ? "duration" : "text";
  if (typeof value === "boolean") kind = "bool";
  if (typeof value === "number") kind = "integer";
  return { kind, help, fallback: `${value}`, ...(range && { range }) } as RowOf<Value>;
}

export function list(fallback: string, help: string): Row<"list"> {
  return { kind: "list", help, fallback };
}

export const path = (help: string): Row<"text"> => ({ ...flag("", help), isPath: true });

export const allowList = (help: string): Row<"list"> => ({ ...list("", help), isAllowList: true });

/** A list whose items may also be given with one flag each. */
export function repeatableList(help: string): Row<"list"> {
  return { ...list("", help), separator: "," };
}

/** The first choice is the default. */
export function choice<const Choices extends readonly [string, ...string[]]>(
  choices: Choices,
  help: string,
): Row<"text"> & { readonly choices: Choices } {
  return { kind: "text", help, fallback: choices[0], choices };
}

/** Adds the same properties to several flags. */
export function marked<Table extends ServerFlagTable>(
  mark: Partial<ServerFlag>,
  flags: Table,
): Table {
  const rows = Object.entries(flags).map(([name, one]) => [name, { ...one, ...mark }]);
  return Object.fromEntries(rows);
}
