// Users of a server over plain gRPC, and their calls by name.
import assert from "node:assert/strict";
import { decodeMessage, encodeMessage } from "../messages.ts";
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
    return `${(await this.requestOk("Auth/Authenticate", "AuthenticateRequest", fields)).token}`;
  }

  async request(method: string, name: string, fields: object = {}): Promise<string> {
    const path = `/etcdserverpb.${method}`;
    return textOf(await this.client.call(path, encodeMessage(name, fields), this.#headers));
  }

  async requestOk(method: string, name: string, fields: object): Promise<Record<string, unknown>> {
    const path = `/etcdserverpb.${method}`;
    const response = await this.client.call(path, encodeMessage(name, fields), this.#headers);
    assert.ok(response.kind === "ok", `${method}: ${textOf(response)}`);
    return decodeMessage(name.replace("Request", "Response"), response.message);
  }

  watch(key: string, range_end = "") {
    const create_request = { key: Buffer.from(key), range_end: Buffer.from(range_end) };
    const request = encodeMessage("WatchRequest", { create_request });
    return this.client.open("/etcdserverpb.Watch/Watch", request, this.#headers);
  }

  put(key: string, fields: object = {}): Promise<string> {
    return this.request("KV/Put", "PutRequest", { key: Buffer.from(key), ...fields });
  }
}

export const textOf = (response: WireResponse): string =>
  response.kind === "ok" ? "ok" : `${response.code} ${response.text}`;

type AuthCall = readonly [method: string, requestType: string, fields: object];

const PermissionType = { write: 1, readWrite: 2 } as const;

/** Root; "ann", who may read and write "a" alone, and write "w". */
export async function makeUsers(client: WireClient): Promise<void> {
  const anonymous = new User(client);
  const permit = (permType: number, key: string): AuthCall => [
    "RoleGrantPermission",
    "AuthRoleGrantPermissionRequest",
    { name: "r", perm: { permType, key: Buffer.from(key) } },
  ];
  const calls: readonly AuthCall[] = [
    ["UserAdd", "AuthUserAddRequest", { name: "root", password: "root" }],
    ["UserAdd", "AuthUserAddRequest", { name: "ann", password: "ann" }],
    ["UserGrantRole", "AuthUserGrantRoleRequest", { user: "root", role: "root" }],
    ["RoleAdd", "AuthRoleAddRequest", { name: "r" }],
    permit(PermissionType.readWrite, "a"),
    permit(PermissionType.write, "w"),
    ["UserGrantRole", "AuthUserGrantRoleRequest", { user: "ann", role: "r" }],
    ["AuthEnable", "AuthEnableRequest", {}],
  ];
  for (const [method, requestType, fields] of calls) {
    await anonymous.requestOk(`Auth/${method}`, requestType, fields);
  }
}
