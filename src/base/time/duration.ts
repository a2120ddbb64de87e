// Parses and formats durations such as "1h30m".

const unitMs: Readonly<Record<string, number>> = {
  ns: 1e-6,
  us: 1e-3,
  // Unicode has two signs for micro. Go accepts both.
  "\u00b5s": 1e-3,
  "\u03bcs": 1e-3,
  ms: 1,
  s: 1000,
  m: 60_000,
  h: 3_600_000,
};

/**
 * Parses a duration in Go's format.
 * @returns milliseconds.
 */
export function parseDuration(text: string): number | undefined {
  const [, sign, parts = ""] = /^([+-]?)(.*)$/.exec(text.trim()) ?? [];
  if (parts === "0") return 0;

  const part = /(\d+(?:\.\d*)?|\.\d+)(ns|us|\u00b5s|\u03bcs|ms|s|m|h)/gy;
  let total = 0;
  while (part.lastIndex < parts.length) {
    const found = part.exec(parts);
    if (found === null) return undefined;
    total += Number(found[1]) * (unitMs[found[2] ?? ""] ?? 0);
  }

  if (parts === "") return undefined;
  return sign === "-" ? -total : total;
}

/** Formats a duration as Go does: 2.5ms, 1m30s. */
export function durationText(ms: number): string {
  const ns = Math.round(ms * 1e6);
  if (ns === 0) return "0s";
  if (ns < 1_000) return `${ns}ns`;
  if (ns < 1_000_000) return `${ns / 1_000}µs`;
  if (ns < 1_000_000_000) return `${ns / 1_000_000}ms`;

  const sec = ns / 1e9;
  const hours = Math.floor(sec / 3_600);
  const minutes = Math.floor((sec % 3_600) / 60);
  const rest = `${Number((sec % 60).toFixed(9))}s`;
  if (hours > 0) return `${hours}h${minutes}m${rest}`;
  return minutes > 0 ? `${minutes}m${rest}` : rest;
}
