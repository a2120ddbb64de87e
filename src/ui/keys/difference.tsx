// The lines in which two values differ.
import { diffLines } from "diff";
import { useMemo } from "preact/hooks";
import { Scroller } from "../kit/parts.tsx";
import { detectForms, textIn } from "../text/valueText.ts";

/** Values that take longer to compare are shown as replaced. */
const compareMsMax = 200;
const contextLines = 6;
const partCharsMax = 50_000;

interface Sides {
  readonly before: Uint8Array;
  readonly after: Uint8Array;
}

export function Difference({ label, before, after }: Sides & { readonly label: string }) {
  const parts = useMemo(() => renderChanges({ before, after }), [before, after]);
  return (
    <Scroller label={label}>
      <pre class="value difference">{parts}</pre>
    </Scroller>
  );
}

function renderChanges({ before, after }: Sides) {
  const [firstForms = [], secondForms = firstForms] = [before, after]
    .filter(({ length }) => length > 0)
    .map(detectForms);
  const form = firstForms.find((each) => secondForms.includes(each)) ?? "Bytes";

  const formatLines = (bytes: Uint8Array): string =>
    bytes.length === 0 ? "" : `${textIn(form, bytes)}\n`;
  const old = formatLines(before);
  const now = formatLines(after);
  const changes = diffLines(old, now, { timeout: compareMsMax }) ?? [
    { value: old, added: false, removed: true },
    { value: now, added: true, removed: false },
  ];

  return changes.map(({ value, added, removed }, i) => {
    if (added) {
      return (
        <ins key={i} class="good">
          {truncate(value)}
        </ins>
      );
    }
    if (removed) {
      return (
        <del key={i} class="bad">
          {truncate(value)}
        </del>
      );
    }
    return <span key={i}>{truncate(foldUnchanged(value))}</span>;
  });
}

const truncate = (text: string): string =>
  text.length > partCharsMax ? `${text.slice(0, partCharsMax)}…\n` : text;

function foldUnchanged(text: string): string {
  const lines = text.split("\n");
  if (lines.length <= 3 * contextLines) return text;
  return [...lines.slice(0, contextLines), "⋮", ...lines.slice(-contextLines - 1)].join("\n");
}
