// Takes a member's snapshot as a caller that can stop reading.
import assert from "node:assert/strict";
import type { EtcdError } from "../../src/base/errors.ts";
import type { MemberService } from "../../src/member/service.ts";
import type { DownloadRun, DownloadSink } from "../../src/member/snapshots/downloadRequests.ts";

export class DownloadReceiver implements DownloadSink {
  readonly #parts: Buffer[] = [];
  readonly #run: DownloadRun;
  /** Pieces that are taken before the next `resume`. */
  capacity: number;
  fileBytes: number | undefined;
  isEnded = false;
  error: EtcdError | undefined;

  constructor(member: Pick<MemberService, "downloads">, capacity = Number.POSITIVE_INFINITY) {
    this.capacity = capacity;
    this.#run = member.downloads.open(this);
  }

  get file(): Buffer {
    return Buffer.concat(this.#parts);
  }

  get chunkCount(): number {
    return this.#parts.length;
  }

  onBegin(fileBytes: number): void {
    assert.ok(this.#isOpen && this.fileBytes === undefined);
    this.fileBytes = fileBytes;
  }

  onBytes(bytes: Uint8Array): boolean {
    assert.ok(this.#isOpen && this.capacity > 0 && this.fileBytes !== undefined);
    this.#parts.push(Buffer.from(bytes));
    return --this.capacity > 0;
  }

  onEnd(): void {
    assert.ok(this.#isOpen);
    this.isEnded = true;
  }

  onRejected(error: EtcdError): void {
    assert.ok(this.#isOpen);
    this.error = error;
  }

  resume(capacity: number): void {
    this.capacity = capacity;
    this.#run.resume();
  }

  cancel(): void {
    this.#run.cancel();
  }

  get #isOpen(): boolean {
    return !this.isEnded && this.error === undefined;
  }
}
