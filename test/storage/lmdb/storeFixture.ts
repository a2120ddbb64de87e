// Fixtures of the store tests: backend options, rows and promise wrappers.
import { type TestContext, test } from "node:test";
import { LogIndex, Term } from "../../../src/base/brand.ts";
import { silentLog } from "../../../src/base/ports.ts";
import { type Engine, type EngineBatch, Table } from "../../../src/storage/engine.ts";
import { type EngineName, engineNames } from "../../../src/storage/engineNames.ts";
import { loadAddon } from "../../../src/storage/lmdb/engineChoice.ts";
import type { LmdbBackendOptions } from "../../../src/storage/lmdb/lmdbBackend.ts";
import type { StorePosition } from "../../../src/storage/storeBackend.ts";

/** The packages that bind LMDB and load here. Neither is there for every Node and system. */
export const engines: readonly EngineName[] = engineNames.filter((name) => {
  try {
    return loadAddon(name).name === name;
  } catch (error) {
    console.log(`left out, as it does not load: ${name}: ${error}`);
    return false;
  }
});

/** The same test by each of them. */
export function onEachEngine(
  title: string,
  run: (engine: EngineName, t: TestContext) => void | Promise<void>,
): void {
  for (const engine of engines) test(`${engine}: ${title}`, (t) => run(engine, t));
}

/** For tests that need both; false when they are there. */
export const oneEngineReason =
  engines.length < engineNames.length && "only one package that binds LMDB loads";

export const storeOwner = { clusterId: 0xc1n, memberId: 0xa1n };
/** The base of a log that was never compacted. */
export const initialBase: StorePosition = { index: LogIndex(0), term: Term(0) };

export function backendOptions(
  directory: string,
  changed: Partial<LmdbBackendOptions> = {},
): LmdbBackendOptions {
  return {
    directory,
    // Small, so that every test passes through its growth.
    mapBytes: 1 << 19,
    logBase: initialBase,
    lastIndex: LogIndex(20),
    mayRebuild: true,
    owner: storeOwner,
    log: silentLog,
    ...changed,
  };
}

export function finished(start: (done: (error: Error | undefined) => void) => void): Promise<void> {
  return new Promise((resolve, reject) => {
    start((error) => (error ? reject(error) : resolve()));
  });
}

export const submit = (engine: Engine, batch: Partial<EngineBatch>): Promise<void> =>
  finished((done) => engine.submit({ puts: [], deletes: [], ...batch }, done));

interface NumberedRows {
  readonly from: number;
  readonly to: number;
  readonly valueBytes: number;
  readonly table?: Table;
}

/** Rows with 8-byte keys in [from, to) and distinct values. */
export const numbered = ({
  from,
  to,
  valueBytes,
  table = Table.key,
}: NumberedRows): EngineBatch["puts"] =>
  Array.from({ length: to - from }, (_, i) => {
    const key = Buffer.alloc(8);
    key.writeUInt32BE(from + i, 4);
    return { table, key, value: Buffer.alloc(valueBytes, `row ${from + i}.`) };
  });
