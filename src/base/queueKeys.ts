// Keys of the queue for a lock or an election, in etcd's layout: name/lease in hexadecimal. Clients
// and the server's own services use the same queue.
import type { LeaseId } from "./brand.ts";
import { joinBytes, toLatin1, utf8Bytes } from "./bytes.ts";

const slash = utf8Bytes("/");
/** The byte after the slash. */
const afterSlash = utf8Bytes("0");

/** name + "/": the prefix of all keys in the queue. */
export function queuePrefix(name: Uint8Array): Uint8Array {
  return joinBytes([name, slash]);
}

/** First key after all keys with the prefix `queuePrefix(name)`. */
export function queueEnd(name: Uint8Array): Uint8Array {
  return joinBytes([name, afterSlash]);
}

/** A negative lease has its sign before the digits, as in Go. */
export function queueKey(name: Uint8Array, lease: LeaseId): Uint8Array {
  return joinBytes([queuePrefix(name), utf8Bytes(lease.toString(16))]);
}

/**
 * Whether a key with the prefix of a queue is one of its own. Any other, such as a key of the queue
 * "db/replica" under the prefix of "db", blocks the queue without holding its lock.
 */
export function isQueueKey(name: Uint8Array, key: Uint8Array): boolean {
  return /^-?[0-9a-f]+$/.test(toLatin1(key.subarray(name.length + slash.length)));
}

/** Calls of a semaphore that share a lease have different keys. */
export function semaphoreKey(name: Uint8Array, lease: LeaseId, unique: number): Uint8Array {
  return joinBytes([queueKey(name, lease), utf8Bytes(`-${unique.toString(16)}`)]);
}

/** Whether a key with the prefix of a queue has the form of `semaphoreKey`. */
export function isSemaphoreKey(name: Uint8Array, key: Uint8Array): boolean {
  return /^-?[0-9a-f]+-[0-9a-f]+$/.test(toLatin1(key.subarray(name.length + slash.length)));
}

/** A semaphore ignores the keys of nested names, such as "up/eu" below "up". */
export function countsForSemaphore(name: Uint8Array, key: Uint8Array): boolean {
  return !toLatin1(key.subarray(name.length + slash.length)).includes("/");
}

/**
 * Returns the name of the queue in which a key is the place of this lease, if it is one.
 * @param key a latin1 string, like the result.
 */
export function findQueueName(key: string, lease: LeaseId): string | undefined {
  const slashAt = key.lastIndexOf("/");
  const id = lease.toString(16);
  if (slashAt < 0 || !key.startsWith(id, slashAt + 1)) return undefined;

  const rest = key.slice(slashAt + 1 + id.length);
  return /^(-[0-9a-f]+)?$/.test(rest) ? key.slice(0, slashAt) : undefined;
}

/**
 * No key reaches this revision. The commands of a call are tagged with a compare that always holds:
 * that the key's mod revision differs from a number of at least this size. See
 * api/locks/claim.ts.
 */
export const callTagMin = 2 ** 51;

/**
 * A call's first attempts to write or delete its key require that the key is unchanged, so that
 * they have no effect if they arrive late. Further attempts must succeed although the key is
 * written continuously.
 */
export const exactAttemptsMax = 2;
