// A snapshot file is measured without checksums, so writing it must detect any damaged row.
import assert from "node:assert/strict";
import fs from "node:fs";
import path from "node:path";
import { tempDir } from "../../../bench/harness/tempDir.ts";
import { Revision } from "../../../src/base/brand.ts";
import { DownloadFile } from "../../../src/member/snapshots/downloadFile.ts";
import { revisionKeyBytes } from "../../../src/state/mvcc/revision.ts";
import { RowFlag } from "../../../src/state/mvcc/rows/row.ts";
import { Table } from "../../../src/storage/engine.ts";
import { EngineFault } from "../../../src/storage/engineFault.ts";
import { LmdbEngine } from "../../../src/storage/lmdb/lmdbEngine.ts";
import { rowHeadBytes } from "../../../src/storage/tables.ts";
import { onEachEngine, submit } from "../../storage/lmdb/storeFixture.ts";
import { revisionKey } from "../../support/revisionKey.ts";

function download(store: LmdbEngine): void {
  const rows = store.pin();
  try {
    const file = new DownloadFile(rows);
    file.measure(() => true);
    while (!file.isEnded) file.next(() => true);
  } finally {
    rows.close();
  }
}

onEachEngine("a download reports damage to any byte of a row", async (engine, t) => {
  const directory = tempDir();
  const store = new LmdbEngine({ engine, directory, mapBytes: 1 << 20 });
  t.after(() => store.close());

  const storedOf = (main: number): Buffer =>
    Buffer.concat([Buffer.of(RowFlag.put), Buffer.from(`row ${main}.`)]);
  const puts = [2, 3, 4].map((main) => ({
    table: Table.key,
    key: revisionKey({ main: Revision(main), sub: 0 }),
    value: storedOf(main),
  }));
  await submit(store, { puts });

  const fd = fs.openSync(path.join(directory, "data.mdb"), "r+");
  t.after(() => fs.closeSync(fd));
  const intact = fs.readFileSync(fd);
  const valueAt = intact.indexOf(storedOf(3));

  for (
    let at = valueAt - revisionKeyBytes - rowHeadBytes;
    at < valueAt + storedOf(3).length;
    at++
  ) {
    // These two bits also turn the flag of a put into that of a tombstone.
    fs.writeSync(fd, Buffer.of(intact.readUInt8(at) ^ 3), 0, 1, at);
    assert.throws(() => download(store), EngineFault, `byte ${at - valueAt}`);
    fs.writeSync(fd, intact, at, 1, at);
  }

  download(store);
});
