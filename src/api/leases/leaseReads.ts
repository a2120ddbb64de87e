// Responses that list very many leases, or very many keys of a lease. They are checked, sorted and
// encoded in steps.

import type { LeaseId } from "../../base/brand.ts";
import { copyBytes, emptyBytes, fromLatin1 } from "../../base/bytes.ts";
import type { SortSteps } from "../../base/collections/sortSteps.ts";
import { errResponseTooLarge } from "../../base/errors.ts";
import type { LeaseEnd } from "../../member/leases/leaseRequests.ts";
import type { LeaseTimeToLiveReply } from "../../protocol/proto/lease.ts";
import {
  encodeLeaseKeys,
  encodeLeaseLeasesResponse,
  encodeLeases,
  encodeLeaseTimeToLiveResponse,
} from "../../protocol/proto/leaseCodec.ts";
import type { Access } from "../../state/auth/access.ts";
import type { UnaryCall } from "../call.ts";
import { type LongRead, type ReadContext, type ReadReply, UnaryRead } from "../reads/unaryRead.ts";

/** Listing this many items takes about a millisecond. */
const listedPerStep = 1_024;

/** @throws {EtcdError} if the caller may not read the keys of all these leases. */
export function requireReadableLeases(access: Access, ids: readonly LeaseId[]): void {
  if (access.isOpen) return;
  for (const id of ids) {
    const denied = access.readLease(id);
    if (denied !== undefined) throw denied;
  }
}

abstract class ListRead<T> extends UnaryRead {
  readonly #open: () => SortSteps<T>;

  /** @param open is called at the first step of the read. */
  constructor(readContext: ReadContext, call: UnaryCall, open: () => SortSteps<T>) {
    super(readContext, call);
    this.#open = open;
  }

  protected abstract head(): Uint8Array;
  /** @throws {EtcdError} if the caller may not read one of the items. */
  protected abstract part(items: readonly T[]): Uint8Array;

  protected override begin(): LongRead {
    let parts: Uint8Array[] = [];
    let list: SortSteps<T> | undefined;
    let count = 0;
    let bytes = 0;
    const bytesMax = this.member.limits.bufferedResponseBytes;

    const step = (): ReadReply | undefined => {
      if (list === undefined) {
        list = this.#open();
        parts.push(copyBytes(this.head()));
      }

      const items = list.step(listedPerStep);
      if (items === undefined) return { parts, counts: () => `count:${count}` };
      count += items.length;
      if (items.length === 0) return undefined;

      const part = copyBytes(this.part(items));
      parts.push(part);
      bytes += part.length;
      if (bytes > bytesMax) throw errResponseTooLarge(bytes, bytesMax);
      return undefined;
    };

    const end = (): void => {
      list?.end();
      list = undefined;
      parts = [];
    };
    return { step, end };
  }
}

export class LeaseListRead extends ListRead<LeaseEnd> {
  protected override head(): Uint8Array {
    const { writer, headers } = this.readContext;
    return encodeLeaseLeasesResponse(writer, headers.current(), []);
  }

  protected override part(items: readonly LeaseEnd[]): Uint8Array {
    const { writer, member } = this.readContext;
    const ids = items.map(({ id }) => id);
    requireReadableLeases(member.access, ids);
    return encodeLeases(writer, ids);
  }
}

export class LeaseKeysRead extends ListRead<string> {
  readonly #response: LeaseTimeToLiveReply;

  constructor(
    readContext: ReadContext,
    call: UnaryCall,
    {
      response,
      keys,
    }: { readonly response: LeaseTimeToLiveReply; readonly keys: () => SortSteps<string> },
  ) {
    super(readContext, call, keys);
    this.#response = response;
  }

  protected override head(): Uint8Array {
    const { writer, headers } = this.readContext;
    return encodeLeaseTimeToLiveResponse(writer, headers.current(), this.#response);
  }

  protected override part(items: readonly string[]): Uint8Array {
    const { writer, member } = this.readContext;
    const keys = items.map(fromLatin1);
    for (const key of keys) {
      const denied = member.access.read({ key, rangeEnd: emptyBytes });
      if (denied !== undefined) throw denied;
    }
    return encodeLeaseKeys(writer, keys);
  }
}
