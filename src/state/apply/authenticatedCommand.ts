// A command with its caller, used while authentication is enabled:
//
//   0      1        2                 8           10
//   | kind | by u8  | auth revision   | length of | name | body of the command |
//   | u8   |        | u48             | name u16  |                           little endian
//
// `by` is 0 for a user and 1 for the member itself. Commands without this head have an anonymous
// caller.

import { utf8Bytes, utf8Text } from "../../base/bytes.ts";
import { anonymous, internalCaller } from "../auth/access.ts";
import type { Caller } from "../auth/caller.ts";
import { CommandKind, forEachCommand } from "./command.ts";

const headBytes = 10;
/** Longer commands get a buffer of their own. */
const reusedBytesMax = 4_096;

export interface AuthenticatedCommand {
  readonly kind: CommandKind;
  readonly caller: Caller;
  /** The offset of the command's body. */
  readonly from: number;
}

/** Encodes the commands of one caller. */
export class AuthenticatedCommandWriter {
  readonly #head: Buffer;
  readonly #authRevision: number | undefined;
  /** Short commands reuse this buffer. */
  #buffer: Buffer = Buffer.alloc(0);

  constructor(caller: Caller) {
    const name = utf8Bytes(caller.user);
    this.#head = Buffer.alloc(headBytes + name.length);
    this.#head[1] = caller === internalCaller ? 1 : 0;
    this.#head.writeUInt16LE(name.length, 8);
    this.#head.set(name, headBytes);
    this.#authRevision = caller.authRevision;
  }

  /** @returns bytes that are valid until the next command. */
  write(kind: CommandKind, body: Uint8Array, authRevision: number): Uint8Array {
    const head = this.#head;
    const length = head.length + body.length;
    const buffer = length > reusedBytesMax ? Buffer.allocUnsafe(length) : this.#reuseBuffer(length);

    head[0] = kind;
    head.writeUIntLE(this.#authRevision ?? authRevision, 2, 6);
    buffer.set(head);
    buffer.set(body, head.length);
    return buffer.length === length ? buffer : buffer.subarray(0, length);
  }

  #reuseBuffer(length: number): Buffer {
    if (this.#buffer.length < length) this.#buffer = Buffer.allocUnsafeSlow(2 * length);
    return this.#buffer;
  }
}

/** @returns the offset of the body in the command that starts at `from`. */
export const findAuthenticatedBody = (data: Uint8Array, from: number): number =>
  from + headBytes + (data[from + 8] ?? 0) + 0x100 * (data[from + 9] ?? 0);

/** Like `forEachCommand`, but visits the inner command in place of an authenticated one. */
export function forEachUnwrappedCommand(
  data: Uint8Array,
  visit: (kind: CommandKind, from: number, to: number) => void,
): void {
  forEachCommand(data, (kind, from, to) => {
    if (kind !== CommandKind.authenticated) visit(kind, from, to);
    else visit(data[from] as CommandKind, findAuthenticatedBody(data, from), to);
  });
}

/** @param from offset of the head in `data`. */
export function readAuthenticated(data: Uint8Array, from: number): AuthenticatedCommand {
  const view = new DataView(data.buffer, data.byteOffset + from);
  const kind = view.getUint8(0) as CommandKind;
  const authRevision = view.getUint32(2, true) + view.getUint16(6, true) * 0x1_0000_0000;
  const nameFrom = from + headBytes;
  const bodyFrom = nameFrom + view.getUint16(8, true);

  if (view.getUint8(1) === 1) return { kind, caller: internalCaller, from: bodyFrom };
  const user = utf8Text(data.subarray(nameFrom, bodyFrom));
  return { kind, caller: user === "" ? anonymous : { user, authRevision }, from: bodyFrom };
}
