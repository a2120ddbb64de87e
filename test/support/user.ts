// Users of a server over plain gRPC, and their calls by name.
import assert from "node:assert/strict";
import { decodeMessage, encodeMessage } from "./messages.ts";
import type { WireClient, WireResponse } from "./wireClient.ts";

/** One user's way to a server. */
export class User {
  readonly client: WireClient;
  readonly #headers: Readonly<Record<string, string>>;

  constructor(client: WireClient, token?: string) {
    this.client = client;
    this.#headers = token === undefined ? {} : { token };
  }

  async logIn(name: string): Promise<User> {
    return new User(this.client, await this.token(name));
  }

  async token(name: string): Promise<string> {
    const fields = { name, password: name };
    return `${(await this.answer("Auth/Authenticate", "AuthenticateRequest", fields)).token}`;
  }

  async ask(method: string, name: string, fields: object = {}): Promise<string> {
    const path = `/etcdserverpb.${method}`;
    return textOf(await this.client.call(path, encodeMessage(name, fields), this.#headers));
  }

  async answer(method: string, name: string, fields: object): Promise<Record<string, unknown>> {
    const path = `/etcdserverpb.${method}`;
    const answer = await this.client.call(path, encodeMessage(name, fields), this.#headers);
    assert.ok(answer.kind === "ok", `${method}: ${textOf(answer)}`);
    return decodeMessage(name.replace("Request", "Response"), answer.message);
  }

  watch(key: string, range_end = "") {
    const create_request = { key: Buffer.from(key), range_end: Buffer.from(range_end) };
    const request = encodeMessage("WatchRequest", { create_request });
    return this.client.open("/etcdserverpb.Watch/Watch", request, this.#headers);
  }

  put(key: string, fields: object = {}): Promise<string> {
    return this.ask("KV/Put", "PutRequest", { key: Buffer.from(key), ...fields });
  }
}

export const textOf = (answer: WireResponse): string =>
  answer.kind === "ok" ? "ok" : `${answer.code} ${answer.text}`;

/** Root; "ann", who may read and write "a" alone, and write "w". */
export async function makeUsers(client: WireClient): Promise<void> {
  const anybody = new User(client);
  const permit = (permType: number, key: string): readonly [string, string, object] => [
    "RoleGrantPermission",
    "AuthRoleGrantPermissionRequest",
    { name: "r", perm: { permType, key: Buffer.from(key) } },
  ];
  const calls: readonly (readonly [string, string, object])[] = [
    ["UserAdd", "AuthUserAddRequest", { name: "root", password: "root" }],
    ["UserAdd", "AuthUserAddRequest", { name: "ann", password: "ann" }],
    ["UserGrantRole", "AuthUserGrantRoleRequest", { user: "root", role: "root" }],
    ["RoleAdd", "AuthRoleAddRequest", { name: "r" }],
    permit(2, "a"),
    permit(1, "w"),
    ["UserGrantRole", "AuthUserGrantRoleRequest", { user: "ann", role: "r" }],
    ["AuthEnable", "AuthEnableRequest", {}],
  ];
  for (const [method, name, fields] of calls) await anybody.answer(`Auth/${method}`, name, fields);
}
