// Runs backup commands in the test's process, and reads restored files.
import assert from "node:assert/strict";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { tempDir } from "../../bench/harness/tempDir.ts";
import { findArchive } from "../../src/backup/archive.ts";
import { openDestination } from "../../src/backup/destination/open.ts";
import type { Period } from "../../src/backup/format.ts";
import { readKeyValue } from "../../src/protocol/proto/keyValue.ts";
import type { KeyValue } from "../../src/protocol/proto/kv.ts";
import { Reader } from "../../src/protocol/proto/reader.ts";
import type { Client } from "../../src/quorlet.ts";
import { SnapshotFile } from "../../src/restore/snapshotFile.ts";
import { BoltFile } from "../../src/storage/bolt/fileReader.ts";
import { ownCtl } from "../cli/testEnvironment.ts";
import type { EtcdctlResponse } from "../support/clients/etcdctl.ts";
import { retryTransient } from "../support/turns.ts";

const pollIntervalMs = 50;

export const quorlet = (...args: string[]): Promise<EtcdctlResponse> =>
  ownCtl({ tool: "quorlet", args });

export interface RunningBackup extends AsyncDisposable {
  readonly result: Promise<EtcdctlResponse>;
  /** @returns the log. */
  stop(): Promise<string>;
}

/** One destination directory. */
export class TestBackup {
  readonly directory = tempDir();
  readonly out = join(tempDir(), "state.db");

  runArguments(endpoints: unknown): string[] {
    const where = [`--to=${this.directory}`, `--endpoints=${endpoints}`];
    return ["backup", "run", ...where, "--flush-interval=100ms", "--idle-interval=100ms"];
  }

  start(endpoints: unknown, ...flags: string[]): RunningBackup {
    const interrupt = new AbortController();
    const args = [...this.runArguments(endpoints), ...flags];
    const result = ownCtl({ tool: "quorlet", args, interrupted: interrupt.signal });
    const end = (): Promise<EtcdctlResponse> => {
      interrupt.abort();
      return result;
    };
    return {
      result,
      stop: async () => {
        const { code, stderr } = await end();
        assert.equal(code, 0, stderr);
        return stderr;
      },
      [Symbol.asyncDispose]: async () => void (await end()),
    };
  }

  async periods(): Promise<readonly Period[]> {
    return (await findArchive(await openDestination(this.directory)))?.manifest.periods ?? [];
  }

  /** Waits until the last period is recoverable and meets the condition. */
  until(what: string, holds: (period: Period) => boolean): Promise<Period> {
    return retryTransient(async () => {
      await sleep(pollIntervalMs);
      const period = (await this.periods()).at(-1);
      assert.ok(
        period && period.snapshots.length > 0 && holds(period),
        `${JSON.stringify(period)}`,
      );
      return period;
    }, what);
  }

  /** Waits until everything that was written before this call is recoverable. */
  caughtUp(): Promise<Period> {
    const nowMs = Date.now();
    return this.until("the backup caught up", ({ end }) => end.confirmedMs > nowMs);
  }

  command(name: string, ...flags: string[]): Promise<EtcdctlResponse> {
    const out = name === "restore" ? [`--out=${this.out}`] : [];
    return quorlet("backup", name, `--from=${this.directory}`, ...out, ...flags);
  }

  /** @returns the keys of the restored file, as `servedKeys` does. */
  async restoredKeys(...flags: string[]): Promise<string[]> {
    const { code, stderr } = await this.command("restore", ...flags);
    assert.equal(code, 0, stderr);
    return readRestored(this.out).keys;
  }
}

const text = (bytes: Uint8Array): string => Buffer.from(bytes).toString("latin1");

const lineOf = ({ key, value, createRevision, modRevision, version, lease }: KeyValue): string =>
  `${text(key)}=${text(value)} ${createRevision} ${modRevision} ${version} ${lease}`;

export async function servedKeys(client: Client, revision = 0): Promise<string[]> {
  return (await client.getAll({ all: true }, { revision })).pairs.map(lineOf).sort();
}

/** @returns the live keys, and the IDs of their leases that the file lacks. */
export function readRestored(path: string): { keys: string[]; missingLeases: bigint[] } {
  using file = new SnapshotFile(path);
  const live = new Map<string, KeyValue>();
  const leases = new Set([0n]);
  for (const { name, rows } of new BoltFile(file).buckets()) {
    for (const { key, value } of rows) {
      if (`${name}` === "lease") leases.add(key.readBigInt64BE());
      if (`${name}` !== "key") continue;
      const keyValue = readKeyValue(new Reader(value));
      const isTombstone = key.length === 18;
      if (isTombstone) live.delete(text(keyValue.key));
      else live.set(text(keyValue.key), keyValue);
    }
  }

  const all = [...live.values()];
  const missingLeases = all.map(({ lease }) => lease).filter((id) => !leases.has(id));
  return { keys: all.map(lineOf).sort(), missingLeases };
}
