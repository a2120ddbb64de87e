// Breaks errors and warnings into lines for a terminal, which would break them within a word.

const columnsMin = 80;

/**
 * A clause ends with a punctuation mark outside quotes. Its minimum length keeps a prefix such as
 * "Error:" together with the words after it.
 */
const clausePattern = /(?:(?<= )"[^"]*"|(?<= )'[^']*'|[^\n]){9,}?(?:[:;,.] |$)|[^\n]+/g;
const commandPattern = /\b(quorlet|systemctl) \S/;

export interface MessageStream {
  readonly isTTY?: boolean;
  readonly columns?: number;
}

/** Returns the text unchanged for a pipe or a file, in which programs search for whole messages. */
export function fitToTerminal(text: string, stream: MessageStream): string {
  if (!stream.isTTY) return text;

  const columns = Math.max(columnsMin, stream.columns ?? 0);
  return text
    .split("\n")
    .flatMap((line) => breakLine(line, columns))
    .join("\n");
}

function breakLine(line: string, columns: number): readonly string[] {
  // An indented line is a command or a row of a table.
  if (line.length <= columns || /^\s/.test(line)) return [line];

  const lines: string[] = [];
  let current = "";
  for (const part of splitIntoParts(line, columns)) {
    if (current !== "" && `${current}${part}`.trimEnd().length > columns) {
      lines.push(current.trimEnd());
      current = "";
    }
    current += part;
  }

  return [...lines, current];
}

/** Returns the clauses, and the words of those that are too long. Parts keep their spaces. */
function splitIntoParts(line: string, columns: number): readonly string[] {
  const clauses = line.match(clausePattern) ?? [];
  return clauses.flatMap((clause) => {
    // A command with a line break could not be copied.
    const staysWhole = clause.trimEnd().length <= columns || commandPattern.test(clause);
    return staysWhole ? [clause] : clause.split(/(?<= )/);
  });
}
