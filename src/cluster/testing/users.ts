// Users of a test cluster, with their permissions.
import type { Channel } from "../../client/connection/channel.ts";
import { parseKeyRange } from "../../client/kv/requests.ts";
import { PermissionKind } from "../../protocol/proto/auth.ts";
import {
  encodePairRequest,
  encodeRole,
  encodeUserAddRequest,
} from "../../protocol/proto/authCodec.ts";
import { Writer } from "../../protocol/proto/writer.ts";

/** A user in the option `users` of a test cluster. */
export interface TestUser {
  /** The user's password. Required. */
  readonly password: string;
  /** The prefixes of the keys that the user may read, or `[""]` for all keys. Default: none. */
  readonly read?: readonly string[];
  /** The prefixes of the keys that the user may write, or `[""]` for all keys. Default: none. */
  readonly write?: readonly string[];
}

/** The user that has all permissions. */
export const root = "root";

/**
 * Adds the users, each with a role, and enables authentication.
 * @param channel the channel of the program that owns the cluster.
 */
export async function enableTestUsers(
  channel: Channel,
  users: Readonly<Record<string, TestUser>>,
): Promise<void> {
  const writer = new Writer();
  const send = async (method: string, message: Uint8Array): Promise<void> => {
    await channel.unary(`/etcdserverpb.Auth/${method}`, message);
  };

  for (const [name, { password, read = [], write = [] }] of Object.entries(users)) {
    const user = { name, password, passwordHash: "", hasNoPassword: false };
    await send("UserAdd", encodeUserAddRequest(writer, user));
    await send("RoleAdd", encodeRole(writer, { name, permissions: [] }));

    const grants = [
      ...read.map((prefix) => ({ kind: PermissionKind.read, prefix })),
      // A second grant for the same prefix replaces the first.
      ...write.map((prefix) => ({
        kind: read.includes(prefix) ? PermissionKind.readWrite : PermissionKind.write,
        prefix,
      })),
    ];
    for (const { kind, prefix } of grants) {
      const permissions = [{ kind, ...parseKeyRange({ prefix }) }];
      await send("RoleGrantPermission", encodeRole(writer, { name, permissions }));
    }

    await send("UserGrantRole", encodePairRequest(writer, [name, name]));
  }

  await send("AuthEnable", writer.finish());
}
