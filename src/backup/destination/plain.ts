// A destination without a key, which recognizes encrypted objects.
import { type Destination, DestinationError } from "./destination.ts";

const ageHead = "age-encryption.org/v1\n";

export const isEncrypted = (head: Buffer): boolean =>
  head.toString("latin1", 0, ageHead.length) === ageHead;

/** Passes the first bytes of an object to `check` before it yields any. */
export async function* withHead(
  chunks: AsyncIterable<Uint8Array>,
  check: (head: Buffer) => void,
): AsyncGenerator<Uint8Array, void> {
  let head: Buffer | undefined = Buffer.alloc(0);
  for await (let chunk of chunks) {
    if (head !== undefined) {
      head = Buffer.concat([head, chunk]);
      if (head.length < ageHead.length) continue;
      check(head);
      chunk = head;
      head = undefined;
    }
    yield chunk;
  }

  if (head === undefined) return;
  check(head);
  if (head.length > 0) yield head;
}

export const withMethods = (inner: Destination, methods: Partial<Destination>): Destination => ({
  location: inner.location,
  create: (name, content) => inner.create(name, content),
  read: (name) => inner.read(name),
  has: (name) => inner.has(name),
  list: (prefix) => inner.list(prefix),
  remove: (name) => inner.remove(name),
  ...methods,
});

export const plain = (inner: Destination): Destination =>
  withMethods(inner, {
    read: (name) =>
      withHead(inner.read(name), (head) => {
        if (!isEncrypted(head)) return;
        const message = `${name} in ${inner.location} is encrypted; pass its key with --key-file`;
        throw new DestinationError("configuration", message);
      }),
  });
