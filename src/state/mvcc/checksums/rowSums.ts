// The two checksums of history. Each receives the rows that compaction keeps, oldest first.
import { utf8Bytes } from "../../../base/bytes.ts";
import { crc32c } from "../../../base/crc.ts";
import { EtcdKeyWriter, toEtcdValue } from "../rows/etcdRow.ts";
import { finalizeDigest, mixBytes, mixInteger } from "./digest.ts";

export interface RowSum {
  add(main: number, sub: number, stored: Uint8Array): void;
  /** An unsigned 32-bit number. */
  readonly value: number;
}

/**
 * The checksum that members compare with each other. It is part of the peer protocol: after any
 * change to it, members of two releases would consider each other's data corrupt.
 */
export class PeerSum implements RowSum {
  #digest = 0;

  add(main: number, sub: number, stored: Uint8Array): void {
    const head = mixInteger(mixInteger(this.#digest, main), sub);
    this.#digest = mixBytes(head, stored, 0, stored.length);
  }

  get value(): number {
    return finalizeDigest(this.#digest);
  }
}

/** Whether a row is the value of its key at the hashed revision. */
type IsPresent = (main: number, sub: number, stored: Uint8Array) => boolean;

const bucketNameChecksum = crc32c(utf8Bytes("key"));

/**
 * The checksum that etcd returns for HashKV. A row at or below the compacted revision only counts
 * if it is present, unless no row is. So there are two sums until the first present row.
 */
export class EtcdSum implements RowSum {
  readonly #compacted: number;
  readonly #isPresent: IsPresent;
  readonly #keys = new EtcdKeyWriter();
  #sum = bucketNameChecksum;
  #sumIfNoKeyPresent: number | undefined = bucketNameChecksum;

  constructor(compacted: number, isPresent: IsPresent) {
    this.#compacted = compacted;
    this.#isPresent = isPresent;
  }

  add(main: number, sub: number, stored: Uint8Array): void {
    const key = this.#keys.write(main, sub, stored);
    const value = toEtcdValue(stored);
    if (main > this.#compacted || this.#isPresent(main, sub, stored)) {
      this.#sum = extendCrc(extendCrc(this.#sum, key), value);
    }

    if (this.#sumIfNoKeyPresent === undefined) return;
    this.#sumIfNoKeyPresent = this.#isPresent(main, sub, stored)
      ? undefined
      : extendCrc(extendCrc(this.#sumIfNoKeyPresent, key), value);
  }

  get value(): number {
    return this.#sumIfNoKeyPresent ?? this.#sum;
  }
}

const extendCrc = (sum: number, bytes: Uint8Array): number => crc32c(bytes, 0, bytes.length, sum);
