// Lines of the output format "fields": `"Name" : value`.

import { quoted } from "../../admin/text/goText.ts";
import { isUint8Array } from "../../base/builtins.ts";
import type { ResponseHeader } from "../../protocol/proto/responses.ts";

export type FieldValue = bigint | number | boolean | string | Uint8Array;

/** Quotes strings and bytes. */
export function fieldLine(name: string, value: FieldValue): string {
  const isText = typeof value === "string" || isUint8Array(value);
  return `"${name}" : ${isText ? quoted(value) : value}`;
}

export const headerLines = (header: ResponseHeader): readonly string[] => [
  fieldLine("ClusterID", header.clusterId),
  fieldLine("MemberID", header.memberId),
  fieldLine("Revision", header.revision),
  fieldLine("RaftTerm", header.raftTerm),
];
