// Shortens the error of a failed test for the summary, so that even the end of a log shows the
// cause.

const headLines = 4;
const tailLines = 12;
const lineLengthMax = 200;

/** An error that quotes a command's output begins with the command, and ends with its complaint. */
export function failureSummary(title: string, error: Error): string {
  const lines = messagesOf(error)
    .flatMap((message) => message.split("\n"))
    .filter((line) => line.trim() !== "")
    .map((line) => line.slice(0, lineLengthMax));
  if (lines.length > headLines + tailLines) {
    lines.splice(headLines, lines.length - headLines - tailLines, "...");
  }
  return [title, ...lines].join("\n    ");
}

/** node:test wraps the test's error in one with the same message. */
function messagesOf({ message, cause }: Error): readonly string[] {
  const causes = cause instanceof Error ? messagesOf(cause) : [];
  return causes[0] === message ? causes : [message, ...causes];
}
