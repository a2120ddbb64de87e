// Reads the fields of a request in JSON. Each reader throws an EtcdError for a field of another type.
import { utf8Text } from "../../base/bytes.ts";
import { EtcdError, StatusCode } from "../../base/errors.ts";
import type { DashboardAction } from "../inspect/protocol.ts";

const errInvalid = (reason: string): EtcdError =>
  new EtcdError(StatusCode.invalidArgument, `invalid request: ${reason}`);

/** Node searches for a longer text in a time that grows with the product of both lengths. */
const patternBytesMax = 250;
/** Bytes outside of strings. Megabytes of brackets would take a second to parse. */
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
    const value = this.#fields[name];
    if (typeof value === "string" && !/[\u0100-\uffff]/.test(value)) return value;
    throw errInvalid(`${name} must be a latin1 string`);
  }

  /** A text to search for. */
  pattern(name: string): string {
    const value = this.latin1(name);
    if (value.length <= patternBytesMax) return value;
    throw errInvalid(`${name} must have at most ${patternBytesMax} bytes`);
  }

  natural(name: string): number {
    const value = this.#fields[name];
    if (typeof value === "number" && Number.isSafeInteger(value) && value >= 0) return value;
    throw errInvalid(`${name} must be a non-negative integer`);
  }

  flag(name: string): boolean {
    const value = this.#fields[name];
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
    switch (kind) {
      case "kill":
      case "restart":
      case "pause":
      case "isolate":
      case "hangDisk":
      case "fillDisk":
      case "remove":
        return { kind, member: this.latin1("member") };
      case "cut":
      case "cutOneWay":
        return { kind, member: this.latin1("member"), peer: this.latin1("peer") };
      case "slowDisk":
        return { kind, member: this.latin1("member"), latencyMs: this.natural("latencyMs") };
      case "flap":
        return {
          kind,
          member: this.latin1("member"),
          peer: this.latin1("peer"),
          periodMs: this.natural("periodMs"),
        };
      case "slowLink":
        return { kind, member: this.latin1("member"), peer: this.latin1("peer"), ...this.#delay() };
      case "openProxy":
        return { kind, proxy: this.latin1("proxy"), port: this.natural("port") };
      case "isolateClient":
      case "resetClient":
      case "loseResponse":
        return { kind, proxy: this.latin1("proxy") };
      case "delayClient":
        return { kind, proxy: this.latin1("proxy"), ...this.#delay() };
      case "mend":
      case "add":
        return { kind };
      default:
        throw errInvalid("kind must name a dashboard action");
    }
  }

  #delay(): { latencyMs: number; jitterMs: number; bytesPerSecond: number } {
    return {
      latencyMs: this.natural("latencyMs"),
      jitterMs: this.natural("jitterMs"),
      bytesPerSecond: this.natural("bytesPerSecond"),
    };
  }
}

function hasTooMuchSyntax(json: Uint8Array): boolean {
  let syntaxBytes = 0;
  let isInString = false;
  for (let at = 0; at < json.length; at++) {
    if (!isInString && ++syntaxBytes > syntaxBytesMax) return true;
    if (json[at] === backslash) at++;
    else if (json[at] === quote) isInString = !isInString;
  }
  return false;
}
