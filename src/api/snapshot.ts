// Maintenance.Snapshot: sends the state as a file. Each message contains the number of remaining
// bytes. The last one contains the SHA-256 hash of the file. As in etcd, there are no headers.
import { createHash } from "node:crypto";
import { type EtcdError, errMalformed } from "../base/errors.ts";
import { storageVersion } from "../base/etcdVersion.ts";
import type {
  DownloadRequests,
  DownloadRun,
  DownloadSink,
} from "../member/snapshots/downloadRequests.ts";
import { decodeEmptyRequest, encodeSnapshotResponse } from "../protocol/proto/maintenanceCodec.ts";
import type { Writer } from "../protocol/proto/writer.ts";
import type { StreamCall, StreamHandler } from "./call.ts";

export class SnapshotCall implements StreamHandler, DownloadSink {
  readonly #downloads: DownloadRequests;
  readonly #call: StreamCall;
  readonly #writer: Writer;
  readonly #hash = createHash("sha256");
  #run: DownloadRun | undefined;
  #remainingBytes = 0;

  constructor(downloads: DownloadRequests, call: StreamCall, writer: Writer) {
    this.#downloads = downloads;
    this.#call = call;
    this.#writer = writer;
  }

  onMessage(message: Uint8Array): void {
    // Accept one request. grpc-go's server also ignores further ones.
    if (this.#run !== undefined) return;

    const fault = decodeEmptyRequest(message);
    if (fault !== undefined) this.#call.fail(errMalformed(fault.reason));
    else this.#run = this.#downloads.open(this);
  }

  onHalfClose(): void {}

  onDrain(): void {
    this.#run?.resume();
  }

  onCancel(): void {
    this.#run?.cancel();
  }

  onBegin(fileBytes: number): void {
    this.#remainingBytes = fileBytes;
  }

  onBytes(bytes: Uint8Array): boolean {
    this.#hash.update(bytes);
    this.#remainingBytes -= bytes.length;
    return this.#write(bytes);
  }

  onEnd(): void {
    this.#write(this.#hash.digest());
    this.#call.end();
  }

  onRejected(error: EtcdError): void {
    this.#call.fail(error);
  }

  #write(blob: Uint8Array): boolean {
    const part = { remainingBytes: this.#remainingBytes, blob, version: storageVersion };
    return this.#call.write(encodeSnapshotResponse(this.#writer, part));
  }
}
