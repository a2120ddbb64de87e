// The place where backups are kept: a flat set of named objects that never change.

export type Chunks = Iterable<Uint8Array> | AsyncIterable<Uint8Array>;

export interface StoredObject {
  readonly name: string;
  /** The stored size, which is larger than the content if that is encrypted. */
  readonly bytes: number;
}

/** Every method fails with a `DestinationError`, except that an error of `content` is passed on. */
export interface Destination {
  /** The directory or URL, for messages. */
  readonly location: string;
  /**
   * Stores an object unless the name exists. The object appears complete or not at all, and is
   * durable on return. A chunk must not be modified after it was yielded.
   *
   * @returns false if the name exists. An earlier call that failed may have stored the object
   * nevertheless, so it may be the caller's own.
   */
  create(name: string, content: Chunks): Promise<boolean>;
  /** Ending the iteration early releases the file or connection. */
  read(name: string): AsyncIterable<Uint8Array>;
  /** Whether the object exists. The cost does not depend on the number of objects. */
  has(name: string): Promise<boolean>;
  /** The objects whose name starts with `prefix`, sorted by name. A directory reads all names. */
  list(prefix?: string): Promise<StoredObject[]>;
  /** Succeeds if the object is missing. */
  remove(name: string): Promise<void>;
}

/**
 * - `missing`: the object does not exist.
 * - `damaged`: the object cannot be decrypted, although the key is right.
 * - `configuration`: the location, credentials or key are wrong, so a retry does not help.
 * - `expired`: the keys in the environment have expired, so only a new process can succeed.
 * - `unavailable`: a retry may succeed, as after a network error or with a full disk.
 */
export type DestinationFault = "missing" | "damaged" | "configuration" | "expired" | "unavailable";

export class DestinationError extends Error {
  override readonly name = "DestinationError";
  readonly kind: DestinationFault;

  constructor(kind: DestinationFault, message: string, options?: ErrorOptions) {
    super(message, options);
    this.kind = kind;
  }
}

/** Names that need no escaping in a URL or on any file system. Listings omit all others. */
export const isObjectName = (name: string): boolean => /^[A-Za-z0-9][\w.-]{0,199}$/.test(name);

export const byName = (a: StoredObject, b: StoredObject): number => (a.name < b.name ? -1 : 1);
