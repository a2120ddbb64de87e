// Converts a properties file of YCSB's core workload. Missing properties have YCSB's defaults.
import { distributions, type OperationType, type Workload, workloadLimits } from "./workload.ts";

/** The name, type and default proportion of each operation. */
const operationKinds: readonly (readonly [string, OperationType, number])[] = [
  ["read", "get", 0.95],
  ["update", "put", 0.05],
  ["insert", "insert", 0],
  ["scan", "scan", 0],
  ["readmodifywrite", "read-modify-write", 0],
];

export const isYcsbProperties = (text: string): boolean =>
  /^\s*(workload|recordcount|[a-z]+proportion)\s*[=:]/m.test(text) &&
  !/^(keys|operations)\s*:/m.test(text);

/** @returns the workload without its name, and the properties that have no effect on it. */
export function parseYcsbProperties(
  text: string,
  file: string,
): { workload: Omit<Workload, "name">; ignored: readonly string[] } {
  const unused = parseProperties(text);
  const take = <T>(name: string, expected: string, parse: (value?: string) => T | undefined): T => {
    const { value, line = 1 } = unused.get(name) ?? {};
    unused.delete(name);
    const parsed = parse(value);
    if (parsed !== undefined) return parsed;
    throw new Error(`${file}:${line}: ${name} must be ${expected}; received ${value ?? "nothing"}`);
  };
  const integer = (name: string, fallback: number | undefined, max: number): number =>
    take(name, `an integer from 1 to ${max}`, (value = `${fallback}`) =>
      /^\d+$/.test(value) && +value >= 1 && +value <= max ? +value : undefined,
    );
  const oneOf = <T extends string>(name: string, choices: readonly T[]): T =>
    take(name, choices.join(" or "), (value = choices[0]) => choices.find((one) => one === value));

  const { keysMax, valueBytesMin, valueBytesMax } = workloadLimits;
  // go-ycsb calls it "core".
  take("workload", "CoreWorkload", (value = "core") => /CoreWorkload$|^core$/.exec(value)?.[0]);
  oneOf("fieldlengthdistribution", ["constant"]);
  oneOf("scanlengthdistribution", ["uniform"]);
  oneOf("minscanlength", ["1"]);

  const count = integer("recordcount", undefined, keysMax);
  const fields = integer("fieldcount", 10, valueBytesMax);
  const fieldBytes = integer("fieldlength", 100, Math.floor(valueBytesMax / fields));
  const bytes = Math.max(valueBytesMin, fields * fieldBytes);
  const distribution = oneOf("requestdistribution", distributions);
  const limit = integer("maxscanlength", 1_000, keysMax);

  const common = {
    keys: "records",
    serializable: false,
    limit,
    workers: 0,
    ttlMs: undefined,
    p99Ms: undefined,
  };
  const operations = operationKinds.flatMap(([name, type, fallback]) => {
    const weight = take(`${name}proportion`, "a number of at least 0", (value = `${fallback}`) =>
      value !== "" && +value >= 0 && +value < Infinity ? +value : undefined,
    );
    return weight > 0 ? [{ name, type, weight, ...common }] : [];
  });
  if (operations.length === 0) throw new Error(`${file}: one proportion must be above 0`);

  const valueSize = [bytes, bytes] as const;
  const keys = [{ name: "records", count, valueSize, distribution, watchers: 0, prevKv: false }];
  return {
    workload: { description: "", keys, operations, compactEvery: 0 },
    ignored: [...unused.keys()],
  };
}

/** As in Java, a space, "=" or ":" ends the name, and the last occurrence of a name counts. */
function parseProperties(text: string): Map<string, { value: string; line: number }> {
  const properties = new Map<string, { value: string; line: number }>();
  for (const [i, line] of text.split(/\r\n?|\n/).entries()) {
    const [, name, value = ""] = /^([^#!\s=:][^\s=:]*)\s*[=:]?\s*(.*)$/.exec(line.trim()) ?? [];
    if (name !== undefined) properties.set(name, { value, line: i + 1 });
  }
  return properties;
}
