// The lines in which two values differ.

import { diffLines } from "diff";
import { useMemo } from "preact/hooks";
import { Scroller } from "../kit/parts.tsx";
import { markWhiteSpace } from "../text/byteText.ts";
import { detectForms, textIn } from "../text/valueText.ts";

/** Values that take longer to compare are shown as replaced. */
const compareMsMax = 200;
const contextLines = 6;
const partCharsMax = 50_000;

interface Sides {
  readonly before: Uint8Array;
  readonly after: Uint8Array;
}

interface Texts {
  readonly old: string;
  readonly now: string;
  readonly isWhiteSpaceOnly: boolean;
}

export function Difference({ label, before, after }: Sides & { readonly label: string }) {
  const texts = useMemo(() => formatSides({ before, after }), [before, after]);
  const parts = useMemo(() => renderChanges(texts), [texts]);
  return (
    <>
      {texts.isWhiteSpaceOnly && (
        <p class="muted">Only white space differs: · is a space, → a tab, and ↵ a line break.</p>
      )}
      <Scroller label={label}>
        <pre class="value difference">{parts}</pre>
      </Scroller>
    </>
  );
}

/** Uses the best form that shows a difference. Indenting JSON, for example, may hide one. */
function formatSides({ before, after }: Sides): Texts {
  const [firstForms = [], secondForms = firstForms] = [before, after]
    .filter(({ length }) => length > 0)
    .map(detectForms);
  const forms = firstForms.filter((each) => secondForms.includes(each));
  const form = forms.find((each) => textIn(each, before) !== textIn(each, after)) ?? forms[0];

  const old = textIn(form ?? "Bytes", before);
  const now = textIn(form ?? "Bytes", after);
  const isWhiteSpaceOnly = old !== now && old.replace(/\s/g, "") === now.replace(/\s/g, "");
  function toLines(text: string): string {
    if (text === "") return "";
    return `${isWhiteSpaceOnly ? markWhiteSpace(text) : text}\n`;
  }
  return { old: toLines(old), now: toLines(now), isWhiteSpaceOnly };
}

function renderChanges({ old, now }: Texts) {
  const changes = diffLines(old, now, { timeout: compareMsMax }) ?? [
    { value: old, added: false, removed: true },
    { value: now, added: true, removed: false },
  ];

  return changes.map(({ value, added, removed }, i) => {
    if (!added && !removed) return <span key={i}>{truncate(foldUnchanged(value))}</span>;

    const Change = added ? "ins" : "del";
    return (
      <Change key={i} class={added ? "good" : "bad"}>
        {truncate(value)}
      </Change>
    );
  });
}

const truncate = (text: string): string =>
  text.length > partCharsMax ? `${text.slice(0, partCharsMax)}…\n` : text;

function foldUnchanged(text: string): string {
  const lines = text.split("\n");
  if (lines.length <= 3 * contextLines) return text;
  return [...lines.slice(0, contextLines), "⋮", ...lines.slice(-contextLines - 1)].join("\n");
}
