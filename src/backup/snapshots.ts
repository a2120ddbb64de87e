// Moves snapshots from a cluster to a destination, and from there to a local file.
import { createHash, randomUUID } from "node:crypto";
import fs, { type FileHandle } from "node:fs/promises";
import path from "node:path";
import { constants, createGunzip, createGzip } from "node:zlib";
import { emptyBytes } from "../base/bytes.ts";
import type { Channel } from "../client/connection/channel.ts";
import { parsed } from "../client/kv/results.ts";
import { readServerStream } from "../client/messages.ts";
import { decodeSnapshotResponse } from "../protocol/proto/maintenanceCodec.ts";
import { SnapshotFile } from "../restore/snapshotFile.ts";
import { EtcdDatabase } from "../state/etcdFormat/etcdDatabase.ts";
import { readChunks } from "./archive.ts";
import { type Destination, DestinationError } from "./destination/destination.ts";
import { damagedFile, type SnapshotRecord } from "./format.ts";
import { pipeThrough } from "./pipeThrough.ts";

const chunkBytes = 1 << 20;
const gzipOptions = { level: constants.Z_BEST_SPEED, chunkSize: 256 << 10 };
const windowBytes = 4 << 20;

/** Reports a long step, such as "downloading the snapshot". `total` is 0 if it is unknown. */
export type OnTransfer = (step: string, bytes: number, total: number) => void;

/** A private temporary file. It has no name, so nothing remains after a crash. */
export async function openScratchFile(directory: string): Promise<FileHandle> {
  const name = path.join(directory, `.quorlet-backup-${randomUUID()}`);
  const file = await fs.open(name, "wx+", 0o600);
  await fs.unlink(name);
  return file;
}

/** Adds the directory to a system error, since a scratch file has no path. Other errors pass. */
export function namingScratchDirectory(error: unknown, directory: string): unknown {
  const { syscall, message } = error as NodeJS.ErrnoException;
  if (syscall === undefined) return error;
  const text = `cannot write a temporary file in ${directory} (see --scratch-dir): ${message}`;
  return new DestinationError("unavailable", text, { cause: error });
}

export interface Transfer {
  readonly file: FileHandle;
  readonly signal?: AbortSignal;
  readonly onTransfer: OnTransfer;
}

export interface DownloadedSnapshot extends Pick<SnapshotRecord, "revision" | "timeMs" | "bytes"> {
  readonly authRevision: number;
  readonly configVersion: number;
}

/**
 * Uses a local file, since only the contents show the revision of a snapshot, and since a slow
 * destination must not keep the member from reusing free space.
 *
 * @throws {EtcdError | SnapshotFileError | BoltFileError} or an error of the system.
 */
export async function downloadSnapshot(
  channel: Channel,
  { file, signal, onTransfer }: Transfer,
  nowMs: () => number,
): Promise<DownloadedSnapshot> {
  const messages = readServerStream(channel, {
    path: "/etcdserverpb.Maintenance/Snapshot",
    request: emptyBytes,
    options: { windowBytes, ...(signal && { signal }) },
  });

  let timeMs = 0;
  let bytes = 0;
  let writtenBytes = 0;
  const blobs: Uint8Array[] = [];
  const write = (): Promise<void> => file.appendFile(Buffer.concat(blobs.splice(0)));
  for await (const message of messages) {
    timeMs ||= nowMs();
    const { blob, remainingBytes } = parsed(decodeSnapshotResponse(message));
    blobs.push(blob);
    bytes += blob.length;
    if (bytes - writtenBytes < chunkBytes) continue;

    await write();
    writtenBytes = bytes;
    onTransfer("downloading a snapshot", bytes, bytes + remainingBytes);
  }
  await write();

  const snapshot = new SnapshotFile(file.fd);
  await snapshot.check((done, total) => onTransfer("checking the snapshot", done, total));
  const { revision, meta, configVersion } = new EtcdDatabase(snapshot);
  return { revision, authRevision: meta.authRevision, configVersion, timeMs, bytes };
}

/** @returns the SHA-256 of the stored file. */
export async function uploadSnapshot(
  destination: Destination,
  { name, bytes }: Pick<SnapshotRecord, "name" | "bytes">,
  { file, signal, onTransfer }: Transfer,
): Promise<string> {
  async function* read(): AsyncGenerator<Uint8Array, void> {
    for (let at = 0; at < bytes;) {
      signal?.throwIfAborted();
      const buffer = Buffer.allocUnsafe(chunkBytes);
      const { bytesRead } = await file.read(buffer, 0, chunkBytes, at);
      at += bytesRead;
      onTransfer("storing the snapshot", at, bytes);
      yield buffer.subarray(0, bytesRead);
    }
  }

  const hash = createHash("sha256");
  async function* hashed(chunks: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array, void> {
    for await (const chunk of chunks) {
      hash.update(chunk);
      yield chunk;
    }
  }

  await pipeThrough(read, createGzip(gzipOptions), async (chunks) => {
    if (await destination.create(name, hashed(chunks))) return;
    throw new DestinationError("unavailable", `${name} already exists in ${destination.location}`);
  });
  return hash.digest("hex");
}

/**
 * Decompresses a snapshot into `file`, or only checks it if there is none.
 * @throws {BackupFileError | DestinationError} or an error of the system.
 */
export async function fetchSnapshot(
  destination: Destination,
  { name, bytes, sha256 }: SnapshotRecord,
  { file, signal, onTransfer }: Omit<Transfer, "file"> & { readonly file?: FileHandle },
): Promise<void> {
  const hash = createHash("sha256");
  async function* read(): AsyncGenerator<Uint8Array, void> {
    for await (const chunk of readChunks(destination, name)) {
      signal?.throwIfAborted();
      hash.update(chunk);
      yield chunk;
    }
  }

  let done = 0;
  try {
    await pipeThrough(read, createGunzip(gzipOptions), async (chunks) => {
      for await (const chunk of chunks) {
        done += chunk.length;
        if (done > bytes) throw damagedFile(name, "it is larger than its record");
        await file?.appendFile(chunk);
        onTransfer("reading the snapshot", done, bytes);
      }
    });
  } catch (error) {
    const { code, message } = error as NodeJS.ErrnoException;
    throw `${code}`.startsWith("Z_") ? damagedFile(name, message) : error;
  }

  if (hash.digest("hex") !== sha256) throw damagedFile(name, "checksum mismatch");
}
