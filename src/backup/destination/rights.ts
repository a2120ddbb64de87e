// Checks that a backup may store, restore and expire files, before it relies on a destination.
import { type Destination, DestinationError } from "./destination.ts";

/** No file of a backup has this name. Processes that start together share the probe. */
const probeName = "access-test";

/**
 * Temporary failures are ignored. In particular, a backup must start on a full disk, in order to
 * remove expired files.
 *
 * @param storage a destination without encryption, so that the probe does not depend on a key.
 * @throws {DestinationError} which names the missing right.
 */
export async function checkRights(storage: Destination): Promise<void> {
  const remove = (): Promise<void> =>
    check("delete files, in order to expire them", () => storage.remove(probeName));

  await check("list its files", () => storage.list(probeName));
  // Deletion is tested before storing, so that a bucket that denies it does not keep the probe.
  await remove();
  await check("store files", () => storage.create(probeName, [Buffer.from("test\n")]));
  try {
    await check("read files, in order to restore them", async () => {
      for await (const _ of storage.read(probeName));
    });
  } finally {
    await remove();
  }
}

async function check(right: string, use: () => Promise<unknown>): Promise<void> {
  try {
    await use();
  } catch (cause) {
    if (!(cause instanceof DestinationError)) throw cause;
    if (cause.kind !== "configuration") return;
    const message = `the backup must be able to ${right}: ${cause.message}`;
    throw new DestinationError("configuration", message, { cause });
  }
}
