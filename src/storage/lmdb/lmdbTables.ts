// The tables of a store, opened in the order of their numbers.
import { assert } from "../../base/assert.ts";
import { Table } from "../engine.ts";
import { tableNames } from "../tables.ts";
import type { LmdbEnv } from "./lmdbAddon.ts";

/** Creates missing tables. LMDB's numbers of the tables equal those of `Table`. */
export function openTables(env: LmdbEnv): void {
  for (const table of Object.values(Table)) {
    const number = env.openTable(tableNames[table]);
    assert(number === table, "tables are opened in order");
  }
}
