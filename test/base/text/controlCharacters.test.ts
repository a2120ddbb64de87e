// Logs never contain characters that a terminal would interpret.
import assert from "node:assert/strict";
import { test } from "node:test";
import { systemLog } from "../../../src/base/system.ts";

for (const format of ["text", "json"] as const) {
  test(`a ${format} log escapes control characters in every part of a line`, () => {
    for (const character of "\0\x07\b\n\r\x1b\x7f\x85\x9b\u2028\u202e") {
      const text = `ä${character}z`;
      const lines: string[] = [];
      const log = systemLog({ level: "info", caller: text, format, write: (it) => lines.push(it) });

      log.warn(text, { host: text });

      assert.match(lines.join(), /^[ -~ä]+\n$/);
      if (format === "json") assert.equal(JSON.parse(lines.join()).host, text);
    }
  });
}
