// A download is a valid etcd file with the whole history from its compaction to one revision.
import { BoltFile } from "../../storage/bolt/fileReader.ts";
import { decodeRow, type History } from "./history.ts";
import { check } from "./violation.ts";

const name = "downloads";

/** @param revisionMin the member's revision when the download was requested. */
export function checkDownload(bytes: Buffer, history: History, revisionMin: number): void {
  const file = new BoltFile({
    length: bytes.length,
    read: (at, length) => bytes.subarray(at, at + length),
  });

  const found = new Set<string>();
  let last = 1;
  let compacted = 0;
  /** The revisions of rows without a key, which only mark the revision of the file. */
  const marks: number[] = [];
  for (const { name: bucket, rows } of file.buckets()) {
    const isKeys = bucket.toString() === "key";
    for (const { key, value } of rows) {
      if (isKeys && value.length === 0) {
        marks.push(readRevision(key));
      } else if (isKeys) {
        last = readRevision(key);
        const row = decodeRow(value);
        const change = history.changesOf(last)[key.readUInt32BE(13)];
        const isEqual = change?.key === row.key && (change.state?.value ?? "") === row.state.value;
        check(isEqual, name, () => `a download has a wrong row for ${row.key} at ${last}`);
        found.add(`${last} ${row.key}`);
      } else if (key.toString() === "scheduledCompactRev") {
        compacted = readRevision(value);
      }
    }
  }

  const isMarked = `${marks}` === `${compacted > last ? [compacted] : []}`;
  check(isMarked, name, () => `a download that ends at ${last} has the marks [${marks}]`);

  last = Math.max(last, compacted);
  check(last >= revisionMin, name, () => `a download ends at ${last}, requested at ${revisionMin}`);

  const expect = (revision: number | undefined, key: string): void =>
    check(found.has(`${revision} ${key}`), name, () => `a download lacks ${key} at ${revision}`);
  for (const key of history.liveKeys({ from: "", to: "\xff", revision: compacted })) {
    expect(history.at(key, compacted)?.modified, key);
  }
  for (let revision = compacted + 1; revision <= last; revision++) {
    for (const { key } of history.changesOf(revision)) expect(revision, key);
  }
}

const readRevision = (bytes: Buffer): number => Number(bytes.readBigUInt64BE(0));
