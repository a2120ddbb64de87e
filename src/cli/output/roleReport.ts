// The permissions of a role, as printed by `role get` and `user get --detail`.

import { headerOf, type MethodResult } from "../../admin/connection/callMethod.ts";
import { bytesToString } from "../../admin/text/byteStrings.ts";
import { equalBytes } from "../../base/bytes.ts";
import { prefixEnd } from "../../client/kv/requests.ts";
import type { Message } from "../../protocol/proto/message.ts";
import { fieldLine, headerLines } from "./fieldLines.ts";
import type { Report } from "./report.ts";

const permissionNames = ["READ", "WRITE", "READWRITE"];
const zeroByte = Uint8Array.of(0);

export function roleReport(role: string, { message, encoded }: MethodResult): Report {
  const permissions = message.parts("perm");
  const allowing = (word: string): readonly string[] =>
    permissions
      .filter((one) => permissionNames[one.number("permType")]?.includes(word))
      .map((one) => `\t${rangeText(one)}`);

  return {
    encoded,
    simple: () => [
      `Role ${role}`,
      "KV Read:",
      ...allowing("READ"),
      "KV Write:",
      ...allowing("WRITE"),
    ],
    fields: () => [
      ...headerLines(headerOf(message)),
      ...permissions.flatMap((one) => [
        `"PermType" :  ${permissionNames[one.number("permType")]}`,
        fieldLine("Key", one.bytes("key")),
        fieldLine("RangeEnd", one.bytes("range_end")),
      ]),
    ],
  };
}

/** As in etcdctl, an open range has no closing bracket. */
function rangeText(permission: Message): string {
  const key = permission.bytes("key");
  const end = permission.bytes("range_end");
  if (end.length === 0) return bytesToString(key);

  const range = equalBytes(end, zeroByte)
    ? `[${bytesToString(key)}, <open ended>`
    : `[${bytesToString(key)}, ${bytesToString(end)})`;
  const isPrefix = key.length > 0 && equalBytes(prefixEnd(key), end);
  return isPrefix ? `${range} (prefix ${bytesToString(key)})` : range;
}
