// The check of a destination's rights at the start of a backup.
import assert from "node:assert/strict";
import { test } from "node:test";
import { tempDir } from "../../../bench/harness/tempDir.ts";
import {
  DestinationError,
  type DestinationFault,
} from "../../../src/backup/destination/destination.ts";
import { openDestination } from "../../../src/backup/destination/open.ts";
import { withMethods } from "../../../src/backup/destination/plain.ts";
import { checkRights } from "../../../src/backup/destination/rights.ts";
import { namesIn } from "./contract.ts";

const failing = (kind: DestinationFault) => (): never => {
  throw new DestinationError(kind, "the reason");
};

test("a missing right is named with its reason, and no file remains", async () => {
  const storage = await openDestination(tempDir());
  const rights = { list: "list", create: "store", read: "read", remove: "delete" };
  for (const [method, verb] of Object.entries(rights)) {
    const limited = withMethods(storage, { [method]: failing("configuration") });
    const message = new RegExp(`^the backup must be able to ${verb} .*: the reason$`);
    await assert.rejects(checkRights(limited), { kind: "configuration", message });
    assert.deepEqual(await namesIn(storage), []);
  }
});

test("a full destination passes, and so do processes that start together", async () => {
  const storage = await openDestination(tempDir());
  await checkRights(withMethods(storage, { create: failing("unavailable") }));
  await Promise.all([1, 2, 3].map(() => checkRights(storage)));
  assert.deepEqual(await namesIn(storage), []);
});
