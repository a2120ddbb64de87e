// Decodes text files: UTF-8, or UTF-16 with a byte order mark, as Windows PowerShell writes it.
import { getBOMEncoding } from "@exodus/bytes/encoding-lite.js";

const messages = {
  invalid: "the text is not valid UTF-8; save the file as UTF-8",
  nul: "the text contains a NUL byte; remove it, or if the encoding is UTF-16 or UTF-32, save the file as UTF-8",
};

/** The caller adds the name of the file to the message. */
export class TextEncodingError extends Error {
  override readonly name = "TextEncodingError";

  constructor(fault: keyof typeof messages, options?: ErrorOptions) {
    super(messages[fault], options);
  }
}

type Decoder = InstanceType<typeof TextDecoder>;

/** Unless `fatal` is set, invalid bytes become U+FFFD, which suffices where only ASCII matters. */
export const createDecoder = (head: Uint8Array, { fatal }: { readonly fatal: boolean }): Decoder =>
  new TextDecoder(getBOMEncoding(head) ?? "utf-8", { fatal });

/**
 * Yields the text without its byte order mark.
 * @throws {TextEncodingError} for any other encoding.
 */
export function* decodeChunks(chunks: Iterable<Uint8Array>): Generator<string, void> {
  let decoder: Decoder | undefined;
  for (const chunk of chunks) {
    decoder ??= createDecoder(chunk, { fatal: true });
    yield decode(decoder, chunk);
  }
  if (decoder !== undefined) yield decode(decoder);
}

/** @throws {TextEncodingError} */
export const decodeText = (bytes: Uint8Array): string => [...decodeChunks([bytes])].join("");

/** Decodes a chunk, or flushes the decoder if there is none. */
function decode(decoder: Decoder, chunk?: Uint8Array): string {
  let text: string;
  try {
    text = decoder.decode(chunk, { stream: chunk !== undefined });
  } catch (cause) {
    throw new TextEncodingError("invalid", { cause });
  }

  // The decoder accepts UTF-32, and UTF-16 without a mark, and returns their zero bytes as NUL.
  if (text.includes("\0")) throw new TextEncodingError("nul");
  return text;
}
