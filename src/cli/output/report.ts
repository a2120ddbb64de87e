// The result of a command, for all output formats. As in etcdctl, a missing format is refused.
import type { EncodedResponse } from "../../admin/connection/callMethod.ts";
import type { Json } from "./json.ts";

/** A string or unchanged bytes. */
export type Line = string | Uint8Array;

export interface Table {
  readonly head: readonly string[];
  readonly rows: readonly (readonly string[])[];
}

export interface Report {
  readonly simple?: () => readonly Line[];
  /** Lines from `fieldLine`. */
  readonly fields?: () => readonly string[];
  readonly table?: () => Table;
  /**
   * The member's response. The format protobuf prints it unchanged; json uses it if `json` is
   * missing.
   */
  readonly encoded?: EncodedResponse;
  /** The JSON value, for commands where etcd's client creates a structure of its own. */
  readonly json?: () => Json;
}

export const formats = ["fields", "json", "protobuf", "simple", "table"] as const;
export type Format = (typeof formats)[number];
