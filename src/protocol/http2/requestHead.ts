// The headers of a request in an immutable object, shared by consecutive requests with equal lists.
import { FieldRole, type HeaderField } from "./headerField.ts";

export class RequestHead {
  readonly #fields: readonly HeaderField[];
  readonly method: string;
  /** The path, or "" if it is absent. Only CONNECT may omit it, which counts as malformed here. */
  readonly path: string;
  /** Violation of RFC 9113, section 8; undefined for a valid request. */
  readonly fault: string | undefined;

  constructor(fields: readonly HeaderField[]) {
    this.#fields = fields;
    this.method = findValue(fields, FieldRole.method);
    this.path = findValue(fields, FieldRole.path);
    this.fault = findViolation(fields);
  }

  /**
   * Returns the first value of a header or pseudo-header, with one character per byte. `name` must
   * be in lower case.
   */
  get(name: string): string | undefined {
    for (const field of this.#fields) {
      if (field.name === name) return field.value;
    }
    return undefined;
  }

  /** @returns true if the head was built from exactly these fields. */
  matches(fields: readonly HeaderField[], count: number): boolean {
    if (this.#fields.length !== count) return false;
    for (let i = 0; i < count; i++) {
      if (this.#fields[i] !== fields[i]) return false;
    }
    return true;
  }
}

/** Trailers must not contain pseudo-headers (RFC 9113, 8.1). */
export function trailersFault(fields: readonly HeaderField[], count: number): string | undefined {
  for (let i = 0; i < count; i++) {
    const field = fields[i];
    if (field?.role !== FieldRole.plain) return `forbidden trailer ${field?.name}`;
  }
  return undefined;
}

function findValue(fields: readonly HeaderField[], role: FieldRole): string {
  for (const field of fields) {
    if (field.role === role) return field.value;
  }
  return "";
}

// RFC 9113, 8.2 and 8.3: valid names and values, pseudo-headers first, each of them at most once.
function findViolation(fields: readonly HeaderField[]): string | undefined {
  let seenRoleBits = 0;
  let hasSeenRegularHeader = false;
  for (const { name, role } of fields) {
    if (role === FieldRole.malformed) return `forbidden header ${JSON.stringify(name)}`;
    if (role === FieldRole.plain) {
      hasSeenRegularHeader = true;
      continue;
    }
    if (hasSeenRegularHeader) return `${name} behind a regular header`;
    if (seenRoleBits & (1 << role)) return `${name} twice`;
    seenRoleBits |= 1 << role;
  }

  const required = (1 << FieldRole.method) | (1 << FieldRole.scheme) | (1 << FieldRole.path);
  if ((seenRoleBits & required) !== required) return ":method, :scheme or :path is missing";
  return findValue(fields, FieldRole.path) === "" ? ":path is empty" : undefined;
}
