// The format "fields": a name and a value on each line, for tools like awk.
import type { Report } from "./report.ts";

export const printFields = ({ fields }: Report): string | undefined =>
  fields?.()
    .map((line) => `${line}\n`)
    .join("");
