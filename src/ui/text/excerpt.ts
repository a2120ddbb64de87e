// Finds where two texts differ, and shortens a text around that place.

/** A text in three parts, of which only the middle differs from another text. */
export interface Excerpt {
  readonly head: string;
  readonly middle: string;
  readonly tail: string;
}

export interface ExcerptLimits {
  /** The characters that are kept before and after the difference. */
  readonly contextChars: number;
  readonly middleChars: number;
}

export function splitAtDifference(text: string, other: string): Excerpt {
  const sharedMax = Math.min(text.length, other.length);
  let headChars = 0;
  while (headChars < sharedMax && text[headChars] === other[headChars]) headChars++;
  let tailChars = 0;
  while (
    headChars + tailChars < sharedMax &&
    text.at(-1 - tailChars) === other.at(-1 - tailChars)
  ) {
    tailChars++;
  }

  const from = roundDown(text, headChars);
  const to = roundUp(text, text.length - tailChars);
  return { head: text.slice(0, from), middle: text.slice(from, to), tail: text.slice(to) };
}

/**
 * Splits a text `contextChars` before the place where it differs from the most similar other one.
 * A beginning that is shorter than that is not split off.
 */
export function splitBeforeDifference(
  text: string,
  others: readonly string[],
  contextChars: number,
): readonly string[] {
  const sharedChars = others.map((other) => splitAtDifference(text, other).head.length);
  const at = roundDown(text, Math.max(0, ...sharedChars) - contextChars);
  return at < contextChars ? [text] : [text.slice(0, at), text.slice(at)];
}

export function shortenExcerpt(excerpt: Excerpt, limits: ExcerptLimits): Excerpt {
  const { contextChars, middleChars } = limits;
  return {
    head: elide(excerpt.head, 0, contextChars),
    middle: elide(excerpt.middle, middleChars / 2, middleChars / 2),
    tail: elide(excerpt.tail, contextChars, 0),
  };
}

export const joinExcerpt = ({ head, middle, tail }: Excerpt): string => head + middle + tail;

/** Replaces all but the first and the last characters with an ellipsis. */
export function elide(text: string, firstChars: number, lastChars: number): string {
  if (text.length <= firstChars + lastChars + 1) return text;

  const first = text.slice(0, roundDown(text, firstChars));
  const last = text.slice(roundUp(text, text.length - lastChars));
  return `${first}…${last}`;
}

/** A cut within a surrogate pair would destroy its character. */
const isWithinPair = (text: string, at: number): boolean => /[\udc00-\udfff]/.test(text[at] ?? "");
const roundDown = (text: string, at: number): number => (isWithinPair(text, at) ? at - 1 : at);
const roundUp = (text: string, at: number): number => (isWithinPair(text, at) ? at + 1 : at);
