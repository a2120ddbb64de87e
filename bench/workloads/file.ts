// Reads and validates a workload file. Every error names the file, the line and the field.
import { statSync } from "node:fs";
import { basename } from "node:path";
import { type Document, isMap, isNode, LineCounter, parseDocument, visit } from "yaml";
import { readTextFile } from "../../src/base/text/textFile.ts";
import { parseDuration } from "../../src/base/time/duration.ts";
import { size as sizeType } from "../../src/protocol/config/values.ts";
import { builtInWorkloads } from "./builtIn.ts";
import {
  distributions,
  type KeySetSpec,
  type OperationSpec,
  type OperationType,
  operationFields,
  type Workload,
  workloadLimits,
} from "./workload.ts";
import { isYcsbProperties, parseYcsbProperties } from "./ycsbProperties.ts";

const fileBytesMax = 64 << 10;
const { keysMax, valueBytesMin, valueBytesMax } = workloadLimits;
const watchersMax = 100_000;
const workersMax = 1_000;
const numberMax = 1_000_000_000;

export function loadWorkload(nameOrFile: string): Workload {
  const text = builtInWorkloads.get(nameOrFile) ?? readText(nameOrFile);
  if (!isYcsbProperties(text)) return parseWorkload(text, nameOrFile);

  const { workload, ignored } = parseYcsbProperties(text, nameOrFile);
  if (ignored.length > 0) {
    console.error(
      `${nameOrFile}: ignoring ${ignored.join(", ")}; --duration, --clients and --rate set the load`,
    );
  }
  return { name: basename(nameOrFile, ".properties"), ...workload };
}

function readText(file: string): string {
  const stats = statSync(file, { throwIfNoEntry: false });
  if (stats === undefined || stats.isDirectory()) {
    const names = [...builtInWorkloads.keys()].join(", ");
    throw new Error(
      `--workload must be a YAML file, a YCSB properties file or one of ${names}; received "${file}"`,
    );
  }
  if (stats.size > fileBytesMax) {
    throw new Error(
      `${file}: a workload must be at most ${fileBytesMax} bytes; received ${stats.size}`,
    );
  }

  return readTextFile(file);
}

export function parseWorkload(text: string, file: string): Workload {
  const lines = new LineCounter();
  const document = parseDocument(text, { lineCounter: lines, prettyErrors: false, merge: true });
  const [error] = document.errors;
  const reject = (problem: string, offset = 0): never => {
    throw new Error(`${file}:${lines.linePos(offset).line}: ${problem}`);
  };

  if (error?.code === "MULTIPLE_DOCS") {
    reject('a workload must be one YAML document; remove this "---"', error.pos[0]);
  }
  if (error) reject(error.message, error.pos[0]);
  visit(document, {
    Alias(_, alias, ancestors) {
      const anchor = alias.resolve(document);
      if (anchor === undefined || ancestors.includes(anchor)) {
        reject(`*${alias.source} must refer to an earlier, complete anchor`, alias.range?.[0]);
      }
    },
  });

  const root = new Field({ file, document, lines }, [], document.toJS());
  root.allow(["description", "keys", "operations", "compactEvery"]);
  const keys = root.get("keys").entries().map(parseKeySet);
  const names = keys.map(({ name }) => name);
  const operations = root
    .get("operations")
    .entries()
    .map((field) => parseOperation(field, names));
  if (operations.every(({ weight }) => weight === 0)) {
    root.get("operations").reject("must include a weight above 0");
  }

  return {
    name: basename(file).replace(/\.ya?ml$/, ""),
    description: `${root.get("description", "").value}`,
    keys,
    operations,
    compactEvery: root.get("compactEvery", 0).integer(0, numberMax),
  };
}

function parseKeySet(field: Field): KeySetSpec {
  field.allow(["count", "valueSize", "distribution", "watchers", "prevKv"]);
  const size = field.get("valueSize", 256);
  const isRange = Array.isArray(size.value) && size.value.length === 2;
  const min = (isRange ? size.get("0") : size).bytes(valueBytesMin, valueBytesMax);

  return {
    name: field.name,
    count: field.get("count", 10_000).integer(1, keysMax),
    valueSize: [min, isRange ? size.get("1").bytes(min, valueBytesMax) : min],
    distribution: field.get("distribution", "uniform").oneOf(distributions),
    watchers: field.get("watchers", 0).integer(0, watchersMax),
    prevKv: field.get("prevKv", false).oneOf([true, false]),
  };
}

function parseOperation(field: Field, keySets: readonly string[]): OperationSpec {
  const common = ["type", "keys", "weight", "p99"];
  // This reports a misspelled "type", or an operation that is not a mapping, as what it is.
  if (field.get("type").value === undefined) {
    field.allow([...new Set([...common, ...Object.values(operationFields).flat()])]);
  }
  const type = field.get("type").oneOf(Object.keys(operationFields) as OperationType[]);
  field.allow([...common, ...operationFields[type]]);

  return {
    name: field.name,
    type,
    keys: field.get("keys", keySets.length === 1 ? keySets[0] : undefined).oneOf(keySets),
    weight: field.get("weight", 1).number(0, numberMax),
    serializable: field.get("serializable", false).oneOf([true, false]),
    limit: field.get("limit", 100).integer(1, keysMax),
    workers: field.get("workers", 4).integer(1, workersMax),
    ttlMs: field.get("ttl").optionalDuration(),
    p99Ms: field.get("p99").optionalDuration(),
  };
}

interface Source {
  readonly file: string;
  readonly document: Document;
  readonly lines: LineCounter;
}

/** A value and its position in the file. */
class Field {
  readonly value: unknown;
  readonly #source: Source;
  readonly #path: readonly string[];

  constructor(source: Source, path: readonly string[], value: unknown) {
    this.#source = source;
    this.#path = path;
    this.value = value;
  }

  get name(): string {
    return this.#path.at(-1) ?? "";
  }

  get(name: string, fallback?: unknown): Field {
    const value: unknown = Object(this.value)[name];
    return new Field(this.#source, [...this.#path, name], value === undefined ? fallback : value);
  }

  allow(names: readonly string[]): void {
    const unknown = this.#children().find(({ name }) => !names.includes(name));
    unknown?.reject(`is not a valid field; expected one of ${names.join(", ")}`);
  }

  /** The entries of a mapping whose names the user chooses. */
  entries(): readonly Field[] {
    const entries = this.#children();
    if (entries.length === 0) this.reject("must have at least one entry");
    const invalid = entries.find(({ name }) => !/^[\p{L}\p{M}\p{N} ._-]{1,30}$/u.test(name));
    invalid?.reject('must be a name of up to 30 letters, digits, spaces or "._-"');
    return entries;
  }

  oneOf<T>(choices: readonly T[]): T {
    return (
      choices.find((choice) => choice === this.value) ??
      this.#expected(`one of ${choices.join(", ")}`)
    );
  }

  number(min: number, max: number): number {
    const { value } = this;
    if (typeof value === "number" && value >= min && value <= max) return value;
    return this.#expected(`a number from ${min} to ${max}`);
  }

  integer(min: number, max: number): number {
    const value = this.number(min, max);
    return Number.isInteger(value) ? value : this.#expected("an integer");
  }

  bytes(min: number, max: number): number {
    if (typeof this.value !== "string") return this.integer(min, max);

    const bytes = sizeType.parse(this.value);
    if (bytes !== undefined && bytes >= min && bytes <= max) return bytes;
    return this.#expected(`a size from ${min} to ${max} bytes, such as 256 or 2kB`);
  }

  optionalDuration(): number | undefined {
    if (this.value === undefined) return undefined;
    const ms = parseDuration(`${this.value}`) ?? 0;
    return ms > 0 ? ms : this.#expected("a positive duration such as 10ms or 1h");
  }

  reject(problem: string): never {
    const { file, document, lines } = this.#source;
    let node: unknown = document.contents;
    let offset = 0;
    for (const name of this.#path) {
      const pair = isMap(node) ? node.items.find(({ key }) => `${key}` === name) : undefined;
      if (isNode(pair?.key)) offset = pair.key.range?.[0] ?? offset;
      node = pair?.value;
    }

    const line = lines.linePos(offset).line || 1;
    throw new Error(`${file}:${line}: ${this.#path.join(".") || "the workload"} ${problem}`);
  }

  #children(): readonly Field[] {
    const { value } = this;
    if (typeof value !== "object" || value === null || Array.isArray(value)) {
      return this.#expected("a mapping");
    }
    return Object.keys(value).map((name) => this.get(name));
  }

  #expected(what: string): never {
    const received = JSON.stringify(this.value)?.slice(0, 80) ?? "nothing";
    return this.reject(`must be ${what}; received ${received}`);
  }
}
