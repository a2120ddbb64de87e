// Resolves settings from their defaults and the values that a caller has given.

/** Any subset of the settings. A group of settings, such as `timing`, may also be incomplete. */
export type Overrides<Settings> = {
  readonly [Name in keyof Settings]?:
    | (undefined extends Settings[Name] ? Settings[Name] : Optional<Settings[Name]>)
    | undefined;
};

/** Like `Partial`, but a field may also be given as undefined. */
export type Optional<Group> = { readonly [Name in keyof Group]?: Group[Name] | undefined };

/**
 * @returns a value for each name in `defaults`. Other names in `overrides` are left out, so it may
 *   be a larger options object.
 */
export function withDefaults<Settings extends object>(
  defaults: Settings,
  overrides: NoInfer<Overrides<Settings>>,
): Settings {
  const entries = Object.entries(defaults).map(([name, fallback]) => {
    const given: unknown = Reflect.get(overrides, name);
    if (!isGroup(fallback)) return [name, given ?? fallback];
    return [name, isGroup(given) ? merge(fallback, given) : fallback];
  });
  return Object.fromEntries(entries);
}

/**
 * Like `{ ...base, ...overrides }`, but a field that is undefined or null counts as omitted.
 */
export function overlay<Base extends object, Given extends object>(
  base: Base,
  overrides: Given | undefined,
): Base & Given {
  const result = Object.assign({}, base);
  for (const [name, value] of Object.entries(overrides ?? {})) {
    if (value !== undefined && value !== null) Reflect.set(result, name, value);
  }
  return result as Base & Given;
}

const isGroup = (value: unknown): value is object => typeof value === "object" && value !== null;

/** A complete group is returned unchanged. */
function merge(defaults: object, given: object): object {
  const missing = Object.entries(defaults).filter(
    ([name]) => Reflect.get(given, name) === undefined,
  );
  return missing.length === 0 ? given : { ...given, ...Object.fromEntries(missing) };
}
