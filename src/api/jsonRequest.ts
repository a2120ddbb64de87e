// Reads the fields of a JSON request. Each reader throws an EtcdError if the type is wrong.
import { utf8Text } from "../base/bytes.ts";
import { EtcdError, StatusCode } from "../base/errors.ts";
import { actionParameters, type DashboardAction, isActionKind } from "../protocol/faultActions.ts";

const errInvalid = (reason: string): EtcdError =>
  new EtcdError(StatusCode.invalidArgument, `invalid request: ${reason}`);

/** With a longer pattern, Node's search time grows with the pattern's length times the text's. */
const patternBytesMax = 250;
const patternsMax = 16;
/** The limit on bytes outside of strings. Megabytes of brackets would take a second to parse. */
const syntaxBytesMax = 1_024;
const quote = 0x22;
const backslash = 0x5c;

export class JsonRequest {
  readonly bytes: number;
  readonly #fields: Readonly<Record<string, unknown>>;

  constructor(message: Uint8Array) {
    this.bytes = message.length;
    if (hasTooMuchSyntax(message)) throw errInvalid("the body has too many JSON elements");

    try {
      this.#fields = Object(JSON.parse(utf8Text(message)));
    } catch {
      throw errInvalid("the body must be valid JSON");
    }
  }

  latin1(name: string): string {
    return checkLatin1(name, this.#fields[name]);
  }

  /** A text to search for. */
  pattern(name: string): string {
    return checkPattern(name, this.#fields[name]);
  }

  /** An optional list of texts to search for. */
  patterns(name: string): readonly string[] {
    const values = this.#fields[name] ?? [];
    if (!Array.isArray(values) || values.length > patternsMax) {
      throw errInvalid(`${name} must be a list of at most ${patternsMax} strings`);
    }
    return values.map((value) => checkPattern(name, value));
  }

  natural(name: string): number {
    const value = this.#fields[name];
    if (typeof value === "number" && Number.isSafeInteger(value) && value >= 0) return value;
    throw errInvalid(`${name} must be a non-negative integer`);
  }

  flag(name: string): boolean {
    const value = this.#fields[name] ?? false;
    if (typeof value === "boolean") return value;
    throw errInvalid(`${name} must be true or false`);
  }

  choice<Value extends string>(name: string, values: readonly Value[]): Value {
    const value = values.find((each) => each === this.#fields[name]);
    if (value !== undefined) return value;
    throw errInvalid(`${name} must be one of ${values.join(", ")}`);
  }

  action(): DashboardAction {
    const { kind } = this.#fields;
    if (!isActionKind(kind)) throw errInvalid("kind must name a dashboard action");

    const parameters = Object.entries(actionParameters[kind]).map(([name, type]) => [
      name,
      type === "text" ? this.latin1(name) : this.natural(name),
    ]);
    return { kind, ...Object.fromEntries(parameters) };
  }
}

function checkLatin1(name: string, value: unknown): string {
  if (typeof value === "string" && !/[\u0100-\uffff]/.test(value)) return value;
  throw errInvalid(`${name} must be a latin1 string`);
}

function checkPattern(name: string, value: unknown): string {
  const text = checkLatin1(name, value);
  if (text.length <= patternBytesMax) return text;
  throw errInvalid(`${name} must have at most ${patternBytesMax} bytes`);
}

function hasTooMuchSyntax(json: Uint8Array): boolean {
  let syntaxBytes = 0;
  let isInString = false;
  for (let at = 0; at < json.length; at++) {
    if (!isInString) syntaxBytes++;
    if (syntaxBytes > syntaxBytesMax) return true;

    if (json[at] === backslash) at++;
    else if (json[at] === quote) isInString = !isInString;
  }
  return false;
}
