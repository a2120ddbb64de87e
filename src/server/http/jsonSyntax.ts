// Checks the grammar of JSON, with the error texts of encoding/json in Go 1.27, which etcd's
// gateway applies first. It checks one value and ignores what follows.

/** The end of the value, or why there is none. */
export type Scanned =
  | { readonly kind: "value"; readonly end: number }
  /** The text has only white space. */
  | { readonly kind: "nothing" }
  /** The text ends within the value. */
  | { readonly kind: "cut" }
  | { readonly kind: "fault"; readonly reason: string };

export const unexpectedEnd = "unexpected EOF";
/** The limit of encoding/json. */
const jsonNestingMax = 10_000;

const code = (text: string): number => text.charCodeAt(0);
const quote = code('"');
const backslash = code("\\");
const openBrace = code("{");
const closeBrace = code("}");
const openBracket = code("[");
const closeBracket = code("]");
const comma = code(",");
const colon = code(":");
const literals: ReadonlyMap<number, string> = new Map(
  ["true", "false", "null"].map((text) => [code(text), text]),
);

/** Scans the first value at or after `from`. */
export function scanValue(bytes: Uint8Array, from: number): Scanned {
  return new Scanner(bytes, from).scan();
}

/** The white space of JSON. */
export function isSpace(byte: number): boolean {
  return byte === 0x20 || byte === 0x0a || byte === 0x0d || byte === 0x09;
}

export function isDigit(byte: number): boolean {
  return byte >= 0x30 && byte <= 0x39;
}

// This is thrown to end a scan early, and is caught in this file.
class Stop {
  readonly result: Scanned;

  constructor(result: Scanned) {
    this.result = result;
  }
}

class Scanner {
  readonly #bytes: Uint8Array;
  #at: number;
  /** Open objects and arrays, outermost first. */
  readonly #openBrackets: number[] = [];
  /** Whether the innermost one was just opened. */
  #isContainerJustOpened = false;

  constructor(bytes: Uint8Array, from: number) {
    this.#bytes = bytes;
    this.#at = from;
  }

  scan(): Scanned {
    this.#skipSpace();
    if (this.#at >= this.#bytes.length) return { kind: "nothing" };

    try {
      this.#scanValue();
      while (this.#openBrackets.length > 0) this.#continueContainer();
      return { kind: "value", end: this.#at };
    } catch (stop) {
      if (stop instanceof Stop) return stop.result;
      throw stop;
    }
  }

  // Reads one value, or only the start of an object or array.
  #scanValue(): void {
    const first = this.#peek();
    if (first === quote) {
      this.#scanString();
    } else if (first === openBrace || first === openBracket) {
      this.#enter(first);
    } else if (first === code("-") || isDigit(first)) {
      this.#scanNumber();
    } else {
      const literal = literals.get(first);
      if (literal === undefined) this.#fault("looking for beginning of value");
      this.#scanLiteral(literal ?? "");
    }
  }

  // Continues an object or array, after its bracket or a value. This loop replaces recursion, since
  // clients decide how deeply they nest.
  #continueContainer(): void {
    const inObject = this.#openBrackets.at(-1) === openBrace;
    const isFirstElement = this.#isContainerJustOpened;
    this.#isContainerJustOpened = false;

    this.#skipSpace();
    const byte = this.#peek();
    if (byte === (inObject ? closeBrace : closeBracket)) {
      this.#at++;
      this.#openBrackets.pop();
    } else if (isFirstElement || byte === comma) {
      if (!isFirstElement) this.#at++;
      this.#skipSpace();
      if (inObject) this.#scanMember("looking for beginning of object key string");
      else this.#scanValue();
    } else {
      this.#fault(inObject ? "after object key:value pair" : "after array element");
    }
  }

  #enter(bracket: number): void {
    this.#openBrackets.push(bracket);
    if (this.#openBrackets.length > jsonNestingMax) {
      throw new Stop({ kind: "fault", reason: "exceeded max depth" });
    }
    this.#at++;
    this.#isContainerJustOpened = true;
  }

  #scanMember(where: string): void {
    if (this.#peek() !== quote) this.#fault(where);
    this.#scanString();

    this.#skipSpace();
    if (this.#peek() !== colon) this.#fault("after object key");
    this.#at++;

    this.#skipSpace();
    this.#scanValue();
  }

  #scanString(): void {
    for (this.#at++; this.#peek() !== quote; this.#at++) {
      if (this.#peek() < 0x20) this.#fault("in string");
      if (this.#peek() === backslash) this.#scanEscape();
    }
    this.#at++;
  }

  // Ends on the last byte of the escape sequence.
  #scanEscape(): void {
    const start = this.#at++;
    const kind = this.#peek();
    if (kind !== code("u")) {
      if (!'"\\/bfnrt'.includes(String.fromCharCode(kind))) this.#escapeFault(start, 2);
      return;
    }

    for (let i = 0; i < 4; i++) {
      this.#at++;
      if (!/[0-9a-fA-F]/.test(String.fromCharCode(this.#peek()))) {
        this.#escapeFault(start, 6);
      }
    }
  }

  #scanNumber(): void {
    if (this.#peek() === code("-")) this.#at++;
    if (this.#peek() === code("0")) this.#at++;
    else this.#scanDigits();

    if (this.#bytes[this.#at] === code(".")) {
      this.#at++;
      this.#scanDigits();
    }

    const exponent = this.#bytes[this.#at];
    if (exponent !== code("e") && exponent !== code("E")) return;
    this.#at++;
    const sign = this.#peek();
    if (sign === code("+") || sign === code("-")) this.#at++;
    this.#scanDigits();
  }

  #scanDigits(): void {
    if (!isDigit(this.#peek())) this.#fault("in numeric literal");
    while (isDigit(this.#bytes[this.#at] ?? 0)) this.#at++;
  }

  #scanLiteral(text: string): void {
    for (const char of text) {
      if (this.#peek() !== code(char)) this.#fault(`in literal ${text} (expecting '${char}')`);
      this.#at++;
    }
  }

  #skipSpace(): void {
    while (isSpace(this.#bytes[this.#at] ?? 0)) this.#at++;
  }

  #peek(): number {
    const byte = this.#bytes[this.#at];
    if (byte === undefined) throw new Stop({ kind: "cut" });
    return byte;
  }

  #escapeFault(start: number, length: number): never {
    const text = String.fromCharCode(...this.#bytes.subarray(start, start + length));
    const shown = /^[!-_a-~]+$/.test(text) ? `\`${text}\`` : JSON.stringify(text);
    throw new Stop({ kind: "fault", reason: `invalid escape sequence ${shown} in string` });
  }

  #fault(where: string): never {
    const byte = this.#peek();
    const shown = byte < 0x80 ? quoted(byte) : quotedNonAscii(this.#bytes.subarray(this.#at));
    const reason = `invalid character ${shown} ${where}`;
    throw new Stop({ kind: "fault", reason });
  }
}

// Quotes an ASCII character as Go does.
function quoted(byte: number): string {
  if (byte === code("'")) return "'\\''";
  if (byte === quote) return "'\"'";
  if (byte === backslash) return "'\\\\'";

  const escapeIndex = "\u0007\b\f\n\r\t\v".indexOf(String.fromCharCode(byte));
  if (escapeIndex >= 0) return `'\\${"abfnrtv"[escapeIndex]}'`;
  if (byte < 0x20 || byte === 0x7f) return `'\\x${byte.toString(16).padStart(2, "0")}'`;
  return `'${String.fromCharCode(byte)}'`;
}

// Quotes the first character of UTF-8 as Go does.
function quotedNonAscii(bytes: Uint8Array): string {
  const [character = ""] = Buffer.from(bytes.subarray(0, 4)).toString();
  if (character === "\ufffd") return `'\\x${bytes[0]?.toString(16)}'`;
  if (!/[\p{C}\p{Z}]/u.test(character)) return `'${character}'`;

  const hex = character.codePointAt(0)?.toString(16) ?? "";
  return hex.length > 4 ? `'\\U${hex.padStart(8, "0")}'` : `'\\u${hex.padStart(4, "0")}'`;
}
