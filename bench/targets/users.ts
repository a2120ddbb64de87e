// A cluster of our own whose users are switched on, and one of them, who has a role like those of applications.
import {
  decodeToken,
  encodePairRequest,
  encodeUserAddRequest,
} from "../../src/protocol/proto/authCodec.ts";
import { Malformed } from "../../src/protocol/proto/reader.ts";
import { Writer } from "../../src/protocol/proto/writer.ts";
import { GrpcConnection } from "../load/grpcConnection.ts";
import type { Target } from "./target.ts";

export async function withUsers(target: Target): Promise<Target> {
  return { ...target, token: await enableUsers(target.endpoints[0] ?? "") };
}

/** @returns the token of that user. */
export async function enableUsers(endpoint: string): Promise<string> {
  const connection = await GrpcConnection.open(endpoint);
  const writer = new Writer();
  const ask = (method: string, message: Uint8Array): Promise<Uint8Array> =>
    new Promise((resolve, reject) => {
      connection.call(`/etcdserverpb.Auth/${method}`, message, (reply, why) => {
        if (reply === undefined) reject(new Error(`${method}: ${why}`));
        else resolve(Buffer.from(reply));
      });
      connection.flush();
    });
  const pair = (first: string, second = ""): Uint8Array =>
    Buffer.from(encodePairRequest(writer, [first, second]));
  const add = (name: string): Uint8Array => {
    const request = { name, password: name, passwordHash: "", hasNoPassword: false };
    return Buffer.from(encodeUserAddRequest(writer, request));
  };
  await ask("UserAdd", add("root"));
  await ask("UserGrantRole", pair("root", "root"));
  await ask("RoleAdd", pair("app"));
  await ask("RoleGrantPermission", everyKey(writer, "app"));
  await ask("UserAdd", add("ann"));
  await ask("UserGrantRole", pair("ann", "app"));
  await ask("AuthEnable", new Uint8Array());
  const token = decodeToken(await ask("Authenticate", pair("ann", "ann")));
  connection.close();
  if (token instanceof Malformed) throw new Error(token.why);
  return token;
}

/** AuthRoleGrantPermissionRequest: to read and write. */
function everyKey(writer: Writer, role: string): Uint8Array {
  const permission = new Writer();
  permission.bytes(0x1a, new Uint8Array(1));
  permission.bytes(0x12, new Uint8Array(1));
  permission.integer(0x08, 2);
  writer.bytes(0x12, permission.finish());
  writer.string(0x0a, role);
  return Buffer.from(writer.finish());
}
