// The text of a row of the key tree. A name that does not fit is shortened before the part in which
// it differs from its neighbours, so that similar keys do not look equal.
import { useMemo } from "preact/hooks";
import { shownKey, wholeKey } from "../text/byteText.ts";
import { elide, splitBeforeDifference } from "../text/excerpt.ts";
import { numberText } from "../text/numbers.ts";
import type { Row } from "./keyTree.ts";

/** The characters before the difference that stay in sight. */
const contextChars = 12;
/** No row has space for more. */
const partCharsMax = 200;

interface RowTextProps {
  readonly row: Row;
  /** Whether the last attempt to load rows has failed. */
  readonly hasFailed: boolean;
  readonly above: Row | undefined;
  readonly below: Row | undefined;
}

export function RowText({ row, hasFailed, above, below }: RowTextProps) {
  const { entry, prefix } = row;
  const name = nameOf(row);
  const neighbours = [above, below].map((other) => (other?.prefix === prefix ? nameOf(other) : ""));
  const parts = useMemo(() => splitName(name, neighbours), [name, ...neighbours]);

  if (entry === undefined) {
    return <span class="muted">{hasFailed ? "Not loaded" : "Loading…"}</span>;
  }
  return (
    <>
      <code title={shownKey(entry.key)}>
        {parts.map((part, i) => (
          <span key={i}>{part}</span>
        ))}
      </code>
      {entry.kind === "folder" && <small class="muted">{numberText(entry.count)}</small>}
      {entry.kind === "deleted" && <span class="tag">deleted</span>}
    </>
  );
}

/** Returns the label of a row. A screen reader would read the parts of its name as two words. */
export function describeRow(row: Row): string | undefined {
  const { entry } = row;
  if (entry === undefined) return undefined;

  const name = shownKey(nameOf(row));
  if (entry.kind === "folder") return `${name} ${numberText(entry.count)}`;
  return entry.kind === "deleted" ? `${name} deleted` : name;
}

function nameOf({ entry, prefix }: Row): string {
  const key = entry?.key ?? "";
  return key.slice(prefix.length) || key;
}

function splitName(name: string, neighbours: readonly string[]): readonly string[] {
  const parts = splitBeforeDifference(wholeKey(name), neighbours.map(wholeKey), contextChars);
  return parts.map((part) => elide(part, partCharsMax, 0));
}
