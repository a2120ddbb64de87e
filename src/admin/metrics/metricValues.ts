// Reads a page of metrics in the text format of Prometheus.

/** The value of each series, keyed as on the page. A bare name gives the sum of all its series. */
export type MetricValues = ReadonlyMap<string, number>;

export function metricValues(page = ""): MetricValues {
  const values = new Map<string, number>();
  for (const [, name = "", labels, text] of page.matchAll(/^(\w+)(\{.*\})? (\S+)$/gm)) {
    const value = text === "+Inf" ? Number.POSITIVE_INFINITY : Number(text);
    values.set(name, (values.get(name) ?? 0) + value);
    if (labels !== undefined) values.set(name + labels, value);
  }
  return values;
}

export const labelValue = (escaped: string): string =>
  escaped.replace(/\\(.)/g, (_, character) => (character === "n" ? "\n" : character));

/** The last label's values, in the series whose text up to that value is `start`. */
export const findLabelValues = (metrics: MetricValues, start: string): readonly string[] =>
  [...metrics.keys()]
    .filter((name) => name.startsWith(start))
    .map((name) => name.slice(start.length, -'"}'.length));
