// The Prometheus text format, 0.0.4: one family of samples after the other.
import type { Histogram } from "../base/collections/histogram.ts";

export const metricsContentType = "text/plain; version=0.0.4; charset=utf-8";

export type Labels = Readonly<Record<string, string>>;
export type Series<Value = number> = readonly [labels: Labels, value: Value];
type FamilyType = "counter" | "gauge" | "histogram" | "summary";

export class MetricsText {
  #text = "";

  counter(name: string, help: string, value: number): void {
    this.family(name, "counter", help, [[{}, value]]);
  }

  gauge(name: string, help: string, value: number, labels: Labels = {}): void {
    this.family(name, "gauge", help, [[labels, value]]);
  }

  histogram(name: string, help: string, histogram: Histogram): void {
    this.family(name, "histogram", help, [[{}, histogram]]);
  }

  /** This method and the next two omit a family without series. */
  counters(name: string, help: string, series: readonly Series[]): void {
    if (series.length > 0) this.family(name, "counter", help, series);
  }

  gauges(name: string, help: string, series: readonly Series[]): void {
    if (series.length > 0) this.family(name, "gauge", help, series);
  }

  histograms(name: string, help: string, series: readonly Series<Histogram>[]): void {
    if (series.length > 0) this.family(name, "histogram", help, series);
  }

  family(
    name: string,
    type: FamilyType,
    help: string,
    series: readonly Series<number | Histogram>[],
  ): void {
    this.#text += `# HELP ${name} ${help}\n# TYPE ${name} ${type}\n`;
    for (const [labels, value] of series) {
      if (typeof value === "number") this.sample(name, labels, value);
      else this.#buckets(name, labels, value);
    }
  }

  /** Adds a sample to the last family. */
  sample(name: string, labels: Labels, value: number): void {
    this.#text += `${name}${labelText(labels)} ${numberText(value)}\n`;
  }

  #buckets(name: string, labels: Labels, { bounds, counts, sum }: Histogram): void {
    let total = 0;
    for (let i = 0; i < counts.length; i++) {
      total += counts[i] ?? 0;
      const le = i < bounds.length ? numberText(bounds[i] ?? 0) : "+Inf";
      this.sample(`${name}_bucket`, { ...labels, le }, total);
    }
    this.sample(`${name}_sum`, labels, sum);
    this.sample(`${name}_count`, labels, total);
  }

  /** Returns everything written since the last call. */
  take(): string {
    const text = this.#text;
    this.#text = "";
    return text;
  }
}

/** One series for each member, with its ID as the label. */
export function byMember<Value>(
  label: string,
  values: ReadonlyMap<bigint, Value>,
): Series<Value>[] {
  return Array.from(values, ([id, value]) => [{ [label]: id.toString(16) }, value]);
}

function labelText(labels: Labels): string {
  const parts = Object.entries(labels).map(([name, value]) => `${name}="${escaped(value)}"`);
  return parts.length === 0 ? "" : `{${parts.join(",")}}`;
}

function escaped(value: string): string {
  return value.replace(/[\\"\n]/g, (char) => (char === "\n" ? "\\n" : `\\${char}`));
}

/** Formats large numbers as Go does: from a million on, with a signed two-digit exponent. */
function numberText(value: number): string {
  if (value === Number.POSITIVE_INFINITY) return "+Inf";
  if (value >= 1e6 && value < 1e21) return exponentText(value);
  return `${value}`;
}

function exponentText(value: number): string {
  const [digits = "", exponent = ""] = value.toExponential().split("e+");
  return `${digits}e+${exponent.padStart(2, "0")}`;
}
