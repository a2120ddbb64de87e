// Enables authentication in a cluster that the benchmark started, and logs in to any cluster.
import type { Credentials } from "../../src/client/connection/channel.ts";
import { type Access, GrpcConnection } from "../load/grpcConnection.ts";
import { callMethod } from "../load/requests.ts";

const service = "/etcdserverpb.Auth/";
const readWrite = 2;

/**
 * @returns a user with an ordinary role, since root would bypass the permission checks. Root has
 *   the same password.
 */
export async function enableAuth(endpoint: string, access: Access): Promise<Credentials> {
  using connection = await GrpcConnection.open(endpoint, access);
  const user = "bench";
  const password = crypto.randomUUID();
  const perm = { permType: readWrite, key: "\0", range_end: "\0" };

  const steps = [
    ["UserAdd", { name: "root", password }],
    ["UserGrantRole", { user: "root", role: "root" }],
    ["RoleAdd", { name: user }],
    ["RoleGrantPermission", { name: user, perm }],
    ["UserAdd", { name: user, password }],
    ["UserGrantRole", { user, role: user }],
    ["AuthEnable", {}],
  ] as const;
  for (const [method, fields] of steps) await callMethod(connection, service + method, fields);
  return { user, password };
}

/** @returns `access` with a new token, unless there is no user or authentication is disabled. */
export async function logIn(
  endpoint: string,
  access: Access,
  credentials: Credentials | undefined,
): Promise<Access> {
  if (credentials === undefined) return access;

  using connection = await GrpcConnection.open(endpoint, access);
  const { user: name, password } = credentials;
  try {
    const response = await callMethod(connection, `${service}Authenticate`, { name, password });
    return { ...access, credentials, token: response.text("token") };
  } catch (error) {
    if (`${error}`.includes("authentication is not enabled")) return access;
    throw error;
  }
}
