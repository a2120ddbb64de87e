// The lines in which two values differ.

import { diffLines } from "diff";
import { useMemo, useState } from "preact/hooks";
import { emptyBytes, equalBytes } from "../../base/bytes.ts";
import type { KeyValue } from "../../client/kv/results.ts";
import { Scroller } from "../kit/parts.tsx";
import { markWhiteSpace } from "../text/byteText.ts";
import {
  type Excerpt,
  elide,
  joinExcerpt,
  shortenExcerpt,
  splitAtDifference,
} from "../text/excerpt.ts";
import { describeLeaseChange } from "../text/leaseChange.ts";
import { detectForms, textIn } from "../text/valueText.ts";

/** Values that take longer to compare are shown as replaced. */
const compareMsMax = 200;
const contextLines = 6;
const limits = { contextChars: 200, middleChars: 50_000 };

export interface Sides {
  readonly before: Uint8Array;
  readonly after: Uint8Array;
}

/** Consecutive lines that were added, removed or kept, without the last line break. */
interface Part {
  readonly kind: "ins" | "del" | "span";
  readonly whole: Excerpt;
  readonly short: Excerpt;
  /** Whether the lines replace others, or are replaced. */
  readonly isPaired: boolean;
}

interface Texts {
  readonly old: string;
  readonly now: string;
  readonly isWhiteSpaceOnly: boolean;
}

interface KeyDifferenceProps {
  readonly label: string;
  /** A side is undefined if the key did not exist. */
  readonly before: KeyValue | undefined;
  readonly after: KeyValue | undefined;
}

/** Compares two revisions of a key, which may differ in their leases alone. */
export function KeyDifference({ label, before, after }: KeyDifferenceProps) {
  const leaseChange = describeLeaseChange(before, after);
  return (
    <>
      {leaseChange && <p>{leaseChange}</p>}
      <Difference
        label={label}
        before={before?.value ?? emptyBytes}
        after={after?.value ?? emptyBytes}
      />
    </>
  );
}

export function Difference({ label, before, after }: Sides & { readonly label: string }) {
  const texts = useMemo(() => formatSides({ before, after }), [before, after]);
  const parts = useMemo(() => findParts(texts), [texts]);
  const isShortened = useMemo(
    () => parts.some(({ whole, short }) => joinExcerpt(whole) !== joinExcerpt(short)),
    [parts],
  );
  const [expanded, setExpanded] = useState<Texts>();
  const isWhole = expanded === texts;

  if (equalBytes(before, after)) {
    return (
      <section class="muted" aria-label={label}>
        {after.length === 0 ? "The value is empty." : "The value is unchanged."}
      </section>
    );
  }

  return (
    <>
      {texts.isWhiteSpaceOnly && (
        <p class="muted">Only white space differs: · is a space, → a tab, and ↵ a line break.</p>
      )}
      <Scroller label={label}>
        <pre class="value difference">
          {parts.map((part, i) => (
            <Lines key={i} part={part} isWhole={isWhole} />
          ))}
        </pre>
      </Scroller>
      {isShortened && (
        <button type="button" onClick={() => setExpanded(isWhole ? undefined : texts)}>
          {isWhole ? "Show less" : "Show all"}
        </button>
      )}
    </>
  );
}

function Lines({ part, isWhole }: { readonly part: Part; readonly isWhole: boolean }) {
  const { kind: Element, isPaired } = part;
  const excerpt = isWhole ? part.whole : part.short;
  return (
    <Element>
      {isPaired ? <Marked excerpt={excerpt} /> : joinExcerpt(excerpt)}
      {"\n"}
    </Element>
  );
}

/** A text whose differing part is highlighted. */
export function Marked({ excerpt: { head, middle, tail } }: { readonly excerpt: Excerpt }) {
  return (
    <>
      {head}
      <mark>{middle}</mark>
      {tail}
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

function findParts({ old, now }: Texts): readonly Part[] {
  const changes = diffLines(old, now, { timeout: compareMsMax }) ?? [
    { value: old, added: false, removed: true },
    { value: now, added: true, removed: false },
  ];

  return changes.map(({ value, added, removed }, i): Part => {
    const text = value.slice(0, -1);
    if (!added && !removed) {
      const whole = { head: text, middle: "", tail: "" };
      const short = { ...whole, head: foldUnchanged(text) };
      return { kind: "span", whole, short, isPaired: false };
    }

    const neighbor = changes[added ? i - 1 : i + 1];
    const isPaired = neighbor !== undefined && (neighbor.added || neighbor.removed);
    const whole = splitAtDifference(text, isPaired ? neighbor.value.slice(0, -1) : "");
    return { kind: added ? "ins" : "del", whole, short: shortenExcerpt(whole, limits), isPaired };
  });
}

function foldUnchanged(text: string): string {
  let lines = text.split("\n");
  if (lines.length >= 3 * contextLines) {
    lines = [...lines.slice(0, contextLines), "⋮", ...lines.slice(-contextLines)];
  }
  return lines.map((line) => elide(line, limits.contextChars, 0)).join("\n");
}
