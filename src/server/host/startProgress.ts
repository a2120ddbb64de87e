// Progress of a member's start as text, since loading millions of keys takes time.
import { percentText } from "../../base/time/remainingTime.ts";

/** The steps that may take long, in their order. */
export type StartStep = "log" | "check" | "sort" | "convert" | "rows" | "force";

export interface StartProgress {
  readonly step: StartStep;
  readonly done: number;
  /** The total amount, or 0 if it is unknown. */
  readonly total: number;
  /** An estimate for this step. */
  readonly remainingMs?: number;
}

const words: Readonly<Record<StartStep, { readonly description: string; readonly unit: string }>> =
  {
    log: { description: "is reading its log", unit: "segments" },
    check: { description: "is checking its store", unit: "pages" },
    sort: { description: "is sorting its keys", unit: "keys" },
    convert: { description: "is converting its store", unit: "MiB" },
    rows: { description: "is loading its keys", unit: "revisions" },
    force: { description: "is applying its log", unit: "entries" },
  };

/**
 * Example: `is loading its keys: 4,500,000 of 10,000,000 revisions, 45 %, about 20 s left`. The
 * text changes whenever the step advances.
 */
export function progressText({ step, done, total, remainingMs }: StartProgress): string {
  const { description, unit } = words[step];
  const count = grouped(done);
  if (total === 0) return `${description}: ${count} ${unit}`;
  const percent = percentText({ done, total }, remainingMs);
  return `${description}: ${count} of ${grouped(total)} ${unit}, ${percent}`;
}

/**
 * Formats a count like 4,500,000. It avoids `toLocaleString`, whose language data takes longer to
 * load than a small log.
 */
const grouped = (count: number): string => String(count).replace(/\B(?=(\d{3})+$)/g, ",");
