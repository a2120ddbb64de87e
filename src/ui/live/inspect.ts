// Makes the calls of protocol/inspect/protocol.ts.
import { utf8Bytes, utf8Text } from "../../base/bytes.ts";
import type { Channel } from "../../client/connection/channel.ts";
import {
  type CallName,
  inspectPath,
  type RequestOf,
  type ResponseOf,
  type Slice,
} from "../../protocol/inspect/protocol.ts";

export async function inspect<Name extends CallName>(
  channel: Channel,
  name: Name,
  request: RequestOf<Name>,
): Promise<ResponseOf<Name>> {
  const response = await channel.unary(inspectPath(name), utf8Bytes(JSON.stringify(request)));
  return JSON.parse(utf8Text(response));
}

/** Reads slices until there are at least `count` items, or no more. */
export async function gather<Item, Cursor>(
  read: (from: Cursor) => Promise<Slice<Item, Cursor>>,
  { from, count, signal }: { from: Cursor; count: number; signal?: AbortSignal },
): Promise<Slice<Item, Cursor>> {
  const items: Item[] = [];
  let next: Cursor | undefined = from;
  while (next !== undefined && items.length < count) {
    signal?.throwIfAborted();
    const slice: Slice<Item, Cursor> = await read(next);
    items.push(...slice.items);
    next = slice.next;
  }
  return { items, next };
}
