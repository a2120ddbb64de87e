// defrag --data-dir: gives the free pages of a stopped member back to the disk.
import { defragmentDataDir } from "../../cluster/restore/defragment.ts";
import { DataDirError } from "../../storage/directory/dataDirError.ts";
import { EngineFault } from "../../storage/engineFault.ts";
import { verb } from "../command.ts";
import type { World } from "../environment.ts";
import { Failure } from "../failure.ts";
import { type FlagTable, UsageError } from "../flags/clientSyntax.ts";
import { sizeText } from "../goText.ts";
import { ProgressLine } from "../output/progressLine.ts";

const flags = {
  "data-dir": { kind: "text", help: "data directory of a member that does not run" },
} as const satisfies FlagTable;
const mebibyte = 2 ** 20;

export const offlineDefrag = verb(flags, async ({ flags: { "data-dir": dataDir }, world }) => {
  if (dataDir === "") throw new UsageError('required flag(s) "data-dir" not set');
  await defragDirectory(dataDir, world);
});

export async function defragDirectory(dataDir: string, world: World): Promise<void> {
  const progress = new ProgressLine(world, "defrag");
  try {
    const stores = await defragmentDataDir(dataDir, (done, total) =>
      progress.tell(done * mebibyte, total * mebibyte),
    ).finally(() => progress.end());
    for (const { name, bytesBefore, bytesAfter } of stores) {
      world.complain(
        `defragmented ${name}: from ${sizeText(bytesBefore)} to ${sizeText(bytesAfter)}`,
      );
    }
  } catch (error) {
    const isOfFiles =
      error instanceof DataDirError ||
      error instanceof EngineFault ||
      (error instanceof Error && "syscall" in error);
    if (!isOfFiles) throw error;
    const message = `Failed to defragment etcd data[${dataDir}] (${error.message})`;
    throw new Failure(message, undefined, { cause: error });
  }
}
