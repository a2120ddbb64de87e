// The command defrag --data-dir: returns the free pages of a stopped member to the disk.

import { Failure } from "../../admin/failure.ts";
import { isError } from "../../base/builtins.ts";
import { sizeText } from "../../base/text/sizeText.ts";
import { defragmentDataDir } from "../../restore/defragment.ts";
import { DataDirError } from "../../storage/directory/dataDirError.ts";
import { EngineFault } from "../../storage/engineFault.ts";
import { command } from "../command.ts";
import { type FlagTable, UsageError } from "../flags/clientSyntax.ts";
import type { CommandIo } from "../io/environment.ts";
import { ProgressLine } from "../output/progressLine.ts";

const flags = {
  "data-dir": { kind: "text", help: "data directory of a stopped member" },
} as const satisfies FlagTable;
const mebibyte = 2 ** 20;

export const offlineDefrag = command(flags, async ({ flags: { "data-dir": dataDir }, io }) => {
  if (dataDir === "") throw new UsageError('required flag(s) "data-dir" not set');
  await defragDirectory(dataDir, io);
});

export async function defragDirectory(dataDir: string, io: CommandIo): Promise<void> {
  const progress = new ProgressLine(io, "defrag");
  try {
    const stores = await defragmentDataDir(dataDir, (done, total) =>
      progress.showBytes(done * mebibyte, total * mebibyte),
    ).finally(() => progress.end());
    for (const { name, bytesBefore, bytesAfter } of stores) {
      io.writeError(
        `defragmented ${name}: from ${sizeText(bytesBefore)} to ${sizeText(bytesAfter)}`,
      );
    }
  } catch (error) {
    const isFileError =
      error instanceof DataDirError ||
      error instanceof EngineFault ||
      (isError(error) && "syscall" in error);
    if (!isFileError) throw error;

    const message = `Failed to defragment etcd data[${dataDir}] (${error.message})`;
    throw new Failure(message, undefined, { cause: error });
  }
}
