// Parses the value of a list flag. Like etcdctl, it reads the first record of a CSV text.

/** @returns the fields, or Go's error message. */
export function parseCsvRecord(value: string): readonly string[] | string {
  if (value === "") return [];
  const text = value.replace(/\r(?=\n|$)/g, "").replace(/^\n+/, "");
  if (text === "") return "EOF";

  const field = /"((?:[^"]|"")*)("?)|[^",\n]*/y;
  const fields: string[] = [];
  for (;;) {
    const [whole = "", quoted, closing] = field.exec(text) ?? [];
    const next = text[field.lastIndex] ?? "\n";

    const error = (column: number, reason: string): string =>
      `parse error on line 1, column ${column}: ${reason}`;
    if (quoted === undefined && next === '"') {
      return error(field.lastIndex + 1, 'bare " in non-quoted-field');
    }
    if (closing === "" || !",\n".includes(next)) {
      return error(field.lastIndex + (closing ? 0 : 1), 'extraneous or missing " in quoted-field');
    }

    fields.push(quoted?.replaceAll('""', '"') ?? whole);
    if (next === "\n") return fields;
    // Skip the comma.
    field.lastIndex++;
  }
}
