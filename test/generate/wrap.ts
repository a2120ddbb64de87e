// Wraps the prose of a Markdown page. Tables, code, headings and HTML are left as they are.

const columnsMax = 100;

/** Text up to the next space that is outside a code span and a link. */
const wordPattern = /(?:`[^`]*`|\[[^\]]*\]\([^)]*\)|[^ ])+/g;
/** The indentation of a line, with the marker of a list item. */
const prefixPattern = /^ *(?:(?:[-*]|\d+\.) +)?/;
/** A word that would begin a new block if it were the first of a line. */
const markerPattern = /^(?:[-+*=#]+$|\d+[.)]$|[|<>])/;

interface Line {
  text: string;
  readonly isProse: boolean;
}

/** Fills each paragraph and list item. */
export function wrapProse(page: string): string {
  const paragraphs: Line[] = [];
  for (const line of classifyLines(page)) {
    const previous = paragraphs.at(-1);
    const beginsItem = readPrefix(line.text).trim() !== "";
    if (previous?.isProse && line.isProse && !beginsItem) {
      previous.text += ` ${line.text.trim()}`;
    } else {
      paragraphs.push(line);
    }
  }

  return paragraphs.flatMap(({ text, isProse }) => (isProse ? fill(text) : [text])).join("\n");
}

/** @returns the numbers of the lines of prose that are too long, and could be broken. */
export function findLongLines(page: string): number[] {
  return classifyLines(page).flatMap(({ text, isProse }, index) =>
    isProse && fill(text).length > 1 ? [index + 1] : [],
  );
}

function classifyLines(page: string): Line[] {
  let isInCode = false;
  return page.split("\n").map((text) => {
    const isFence = /^ *```/.test(text);
    if (isFence) isInCode = !isInCode;
    const isOtherBlock = /^ *(?:$|#+ |[|<>]|!\[)/.test(text);
    return { text, isProse: !isFence && !isInCode && !isOtherBlock };
  });
}

const readPrefix = (text: string): string => prefixPattern.exec(text)?.[0] ?? "";

function fill(paragraph: string): string[] {
  const prefix = readPrefix(paragraph);
  const [first = "", ...words] = splitWords(paragraph.slice(prefix.length));

  const lines: string[] = [];
  let line = prefix + first;
  for (const word of words) {
    if (line.length + 1 + word.length <= columnsMax) {
      line += ` ${word}`;
    } else {
      lines.push(line);
      line = " ".repeat(prefix.length) + word;
    }
  }
  return [...lines, line];
}

/** Splits the text wherever a line may end. */
function splitWords(text: string): string[] {
  const words: string[] = [];
  for (const word of text.match(wordPattern) ?? []) {
    const staysWithPrevious = words.length > 0 && markerPattern.test(word);
    words.push(staysWithPrevious ? `${words.pop()} ${word}` : word);
  }
  return words;
}
