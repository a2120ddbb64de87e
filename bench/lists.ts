// The flags that take lists. Each combination of their values is a point of the measurement.
import { type Command, InvalidArgumentError, type Option } from "commander";
import { type BenchOptions, only, type Variant } from "./options.ts";
import { counted } from "./targets/setup.ts";

export type Setting = keyof Variant;

interface ListFlag {
  /** The title of a chart's axis. */
  readonly title: string;
  /** A list for the help. */
  readonly example: string;
  text(value: number | string): string;
}

/** The flags are in the order in which a chart prefers them as its horizontal axis. */
export const listFlags: Readonly<Record<Setting, ListFlag>> = {
  rate: {
    title: "offered rate",
    example: "500,2000",
    text: (value) => (value ? `${value}/s` : "no rate limit"),
  },
  clients: {
    title: "number of clients",
    example: "1,10,100",
    text: (value) => counted(Number(value), "client"),
  },
  batch: { title: "batch size", example: "1,10,100", text: (value) => `batch ${value}` },
  valSize: { title: "value size in bytes", example: "256,4096", text: (value) => `${value} B` },
  rtt: {
    title: "round trip in ms",
    example: "0,20ms,80ms",
    text: (value) => `${value} ms between members`,
  },
  members: {
    title: "number of members",
    example: "1,3,5",
    text: (value) => counted(Number(value), "member"),
  },
  transport: { title: "transport", example: "port,ws-threads", text: String },
};

export const settings = Object.keys(listFlags) as readonly Setting[];
/** These settings change the cluster. The others change only the load. */
export const clusterSettings: readonly Setting[] = ["members", "transport", "rtt"];
const pointsMax = 1_000;

export const variantText = (variant: Variant): string =>
  settings
    .flatMap((name) => (variant[name] === undefined ? [] : listFlags[name].text(variant[name])))
    .join(", ");

/** Lets these flags take several values. The options then hold arrays. */
export function withLists(
  flags: readonly Option[],
  names = "rate clients batch val-size rtt members transport",
): readonly Option[] {
  for (const flag of only(flags, names)) {
    const parse = flag.parseArg?.bind(flag);
    const { example } = listFlags[flag.attributeName() as Setting];
    flag.description += `, or a list such as ${example} to compare`;

    flag.argParser((text) => {
      const parts = text.split(",");
      if (parts.slice(1).some((part) => /^0\d\d$/.test(part))) {
        throw new InvalidArgumentError("A comma separates values. Write 1000 instead of 1,000.");
      }

      const values = parts.map((value) => parse?.(value, undefined));
      if (new Set(values).size === values.length) return values;
      throw new InvalidArgumentError("Each value must occur only once.");
    });
  }
  return flags;
}

/** Replaces each list by its first value. `variants` and `loadVariants` get the combinations. */
export function takeLists(command: Command): void {
  const combinations: Record<"variants" | "loadVariants", readonly Variant[]> = {
    variants: [{}],
    loadVariants: [{}],
  };

  for (const name of new Set([...clusterSettings, ...settings.toReversed()])) {
    const values: unknown = command.getOptionValue(name);
    if (!Array.isArray(values)) continue;
    command.setOptionValueWithSource(name, values[0], "cli");
    if (values.length === 1) continue;

    const count = values.length * combinations.variants.length * combinations.loadVariants.length;
    if (count > pointsMax) {
      throw new Error(`lists must have at most ${pointsMax} combinations; received ${count}`);
    }

    const kind = clusterSettings.includes(name) ? "variants" : "loadVariants";
    combinations[kind] = combinations[kind].flatMap((one) =>
      values.map((value) => ({ ...one, [name]: value })),
    );
  }

  for (const [kind, all] of Object.entries(combinations)) {
    if (all.length > 1) command.setOptionValue(kind, all);
  }
}

/** Returns the options of each load, as if it had its own command. They share the time limit. */
export function eachLoad<Options extends Pick<BenchOptions, "loadVariants" | "timeLimit">>(
  options: Options,
): readonly Options[] {
  const { loadVariants = [{}], timeLimit } = options;
  const share = timeLimit === undefined ? {} : { timeLimit: timeLimit / loadVariants.length };
  return loadVariants.map((load) => ({ ...options, ...load, ...share, loadVariants: undefined }));
}
