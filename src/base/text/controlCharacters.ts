// Escapes characters that a terminal would interpret, so clients cannot forge or hide log text.

const unsafe = /[\p{Cc}\p{Bidi_Control}\u2028\u2029]/gu;

/** Uses `\u001b` notation, so a line of JSON stays valid and keeps its values. */
export const escapeControls = (text: string): string =>
  text.replace(unsafe, (found) => `\\u${found.charCodeAt(0).toString(16).padStart(4, "0")}`);

/** Like `escapeControls`, but keeps a final line break. */
export const escapeLine = (line: string): string =>
  line.endsWith("\n") ? `${escapeControls(line.slice(0, -1))}\n` : escapeControls(line);
