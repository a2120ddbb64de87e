// Carries arbitrary bytes through string parsers. A byte that is not part of valid UTF-8 is stored
// as the lone surrogate U+DC00 + byte, as in Python's PEP 383.
import { asBuffer, joinBytes, utf8Bytes, utf8Text } from "../../base/bytes.ts";

const escapeBase = 0xdc00;
const escapedRun = /([\udc80-\udcff]+)/u;
/** In Latin-1 text: a valid multi-byte sequence (RFC 3629, section 4), or one other high byte. */
const highBytes =
  /(?:[\xc2-\xdf]|\xe0[\xa0-\xbf]|\xed[\x80-\x9f]|(?:[\xe1-\xec\xee\xef]|\xf0[\x90-\xbf]|[\xf1-\xf3][\x80-\xbf]|\xf4[\x80-\x8f])[\x80-\xbf])[\x80-\xbf]|[\x80-\xff]/g;

/** Decodes UTF-8 without loss: the function below restores the original bytes. */
export function bytesToString(bytes: Uint8Array): string {
  const text = utf8Text(bytes);
  if (!text.includes("\ufffd")) return text;

  return asBuffer(bytes)
    .toString("latin1")
    .replace(highBytes, (found) =>
      found.length === 1
        ? String.fromCharCode(escapeBase + found.charCodeAt(0))
        : Buffer.from(found, "latin1").toString(),
    );
}

export function stringToBytes(text: string): Uint8Array {
  if (isUtf8(text)) return utf8Bytes(text);
  // The Latin-1 encoder keeps the low byte of each surrogate.
  return joinBytes(
    text.split(escapedRun).map((part, i) => Buffer.from(part, i % 2 ? "latin1" : "utf8")),
  );
}

export const isUtf8 = (text: string): boolean => !escapedRun.test(text);
