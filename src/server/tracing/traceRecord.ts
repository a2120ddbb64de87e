// The messages between a member's thread and the thread that exports its traces.
import type { TracingSettings } from "../settings.ts";

export interface ExporterData extends TracingSettings {
  /** The member's ID in hexadecimal. */
  readonly memberId: string;
}

/** The caller's span. */
export interface TraceParent {
  readonly traceId: string;
  readonly spanId: string;
  readonly traceState: string | undefined;
}

/** A part of a request's duration. Times are milliseconds since the start of the request. */
export interface Phase {
  readonly name: "queue" | "propose" | "log sync" | "quorum" | "apply" | "read";
  readonly fromMs: number;
  readonly toMs: number;
}

/** One sampled request. It contains no keys or values, since a collector has no permissions. */
export interface TraceRecord {
  readonly path: string;
  readonly parent: TraceParent | undefined;
  /** The start, in milliseconds since the Unix epoch. */
  readonly startMs: number;
  readonly durationMs: number;
  readonly phases: readonly Phase[];
  readonly user: string;
  readonly address: string;
  readonly requestBytes: number;
  readonly responseBytes: number;
  readonly error: { readonly code: number; readonly message: string } | undefined;
}

export type ToExporter =
  | { readonly kind: "records"; readonly records: readonly TraceRecord[] }
  | { readonly kind: "flush" };

export type FromExporter =
  | { readonly kind: "received"; readonly count: number }
  /** Follows each export. `error` is undefined if it succeeded. */
  | { readonly kind: "exported"; readonly error: string | undefined }
  | { readonly kind: "flushed" };
