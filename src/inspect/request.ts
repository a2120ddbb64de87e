// Reads the fields of a request in JSON. Each reader throws an EtcdError for a field of another type.
import { utf8Text } from "../base/bytes.ts";
import { EtcdError, StatusCode } from "../base/errors.ts";
import type { Order } from "./protocol.ts";

const errInvalid = (why: string): EtcdError =>
  new EtcdError(StatusCode.invalidArgument, `invalid request: ${why}`);

export class JsonRequest {
  readonly #fields: Readonly<Record<string, unknown>>;

  constructor(message: Uint8Array) {
    try {
      this.#fields = Object(JSON.parse(utf8Text(message)));
    } catch {
      throw errInvalid("it is no JSON");
    }
  }

  latin1(name: string): string {
    const value = this.#fields[name];
    if (typeof value === "string" && !/[\u0100-\uffff]/.test(value)) return value;
    throw errInvalid(`${name} must be a latin1 string`);
  }

  natural(name: string): number {
    const value = this.#fields[name];
    if (typeof value === "number" && Number.isSafeInteger(value) && value >= 0) return value;
    throw errInvalid(`${name} must be a whole number from 0`);
  }

  flag(name: string): boolean {
    const value = this.#fields[name];
    if (typeof value === "boolean") return value;
    throw errInvalid(`${name} must be true or false`);
  }

  order(): Order {
    const { kind } = this.#fields;
    switch (kind) {
      case "kill":
      case "restart":
      case "pause":
      case "isolate":
      case "remove":
        return { kind, member: this.latin1("member") };
      case "cut":
      case "cutOneWay":
        return { kind, member: this.latin1("member"), peer: this.latin1("peer") };
      case "mend":
      case "add":
        return { kind };
      default:
        throw errInvalid("kind names no order");
    }
  }
}
