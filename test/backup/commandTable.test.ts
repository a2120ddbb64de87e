// The examples in the help of the backup commands.
import assert from "node:assert/strict";
import { test } from "node:test";
import { backupCommands } from "../../src/cli/backupCommands.ts";
import { parseLine } from "../../src/cli/flags/clientSyntax.ts";

test("the example of each backup command uses only that command's flags", async () => {
  for (const [name, { example, load }] of Object.entries(backupCommands)) {
    assert.equal(parseLine(example.split(" "), (await load()).flags).words.join(" "), name);
  }
});
