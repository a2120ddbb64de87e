// Recognizes compressed, archived and encrypted files, so that an error can say how to unpack them.
import { sliceToLatin1 } from "../base/bytes.ts";

const formats: readonly (readonly [signature: string, offset: number, advice: string])[] = [
  ["\x1f\x8b", 0, "it is compressed with gzip; decompress it with gunzip"],
  ["\x28\xb5\x2f\xfd", 0, "it is compressed with zstd; decompress it with unzstd"],
  ["\xfd7zXZ\0", 0, "it is compressed with xz; decompress it with unxz"],
  ["1AY&SY", 4, "it is compressed with bzip2; decompress it with bunzip2"],
  ["PK\x03\x04", 0, "it is a ZIP archive; extract it with unzip"],
  ["ustar\0", 257, "it is a tar archive; extract it with tar"],
  ["ustar  \0", 257, "it is a tar archive; extract it with tar"],
  [
    "age-encryption.org/v1\n",
    0,
    "it is encrypted; decrypt it with age, or use quorlet backup restore if it is part of a backup",
  ],
];

/** @returns undefined if the first bytes of a file are not those of such a format. */
export function unpackingAdvice(head: Uint8Array): string | undefined {
  const text = sliceToLatin1(head, 0, Math.min(head.length, 512));
  return formats.find(([signature, offset]) => text.startsWith(signature, offset))?.[2];
}
