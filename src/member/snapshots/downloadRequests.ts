// The member's interface for api/ to read the whole state as a file.
import type { EtcdError } from "../../base/errors.ts";

/** Receives one file, during turns of the member. */
export interface DownloadSink {
  /**
   * Called once, first.
   * @param fileBytes total size of the file.
   */
  onBegin(fileBytes: number): void;
  /**
   * Receives the next bytes, which are valid only within the call.
   * @returns false to pause until `resume`.
   */
  onBytes(bytes: Uint8Array): boolean;
  /** The last call after success. */
  onEnd(): void;
  /**
   * The last call after a failure, which may happen within `open`, before `onBegin` or in the
   * middle of the file.
   */
  onRejected(error: EtcdError): void;
}

export interface DownloadRun {
  /** Called when the sink accepts bytes again. */
  resume(): void;
  /** Cancels the file. The sink receives no further calls. */
  cancel(): void;
}

export interface DownloadRequests {
  /** Opens a file with at least everything that is applied here now. */
  open(sink: DownloadSink): DownloadRun;
}
