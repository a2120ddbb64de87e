// The commands auth enable, disable and status.
import { EtcdError, errRootRoleNotExist } from "../../base/errors.ts";
import { callMethod } from "../callMethod.ts";
import { command } from "../command.ts";
import { badArguments } from "../failure.ts";

/**
 * Also grants the role root to the user root, who needs it before authentication can be enabled.
 */
export const enable = command({}, async ({ words, io, ...call }) => {
  if (words.length > 0) throw badArguments("auth enable command does not accept any arguments");
  const cluster = await call.cluster();
  try {
    await callMethod(cluster, "/etcdserverpb.Auth/AuthEnable");
  } catch (error) {
    if (!(error instanceof EtcdError) || error.message !== errRootRoleNotExist.message) throw error;
    await callMethod(cluster, "/etcdserverpb.Auth/RoleAdd", { name: "root" });
    await callMethod(cluster, "/etcdserverpb.Auth/UserGrantRole", { user: "root", role: "root" });
    await callMethod(cluster, "/etcdserverpb.Auth/AuthEnable");
  }
  io.write("Authentication Enabled\n");
});

export const disable = command({}, async ({ words, io, ...call }) => {
  if (words.length > 0) throw badArguments("auth disable command does not accept any arguments");
  await callMethod(await call.cluster(), "/etcdserverpb.Auth/AuthDisable");
  io.write("Authentication Disabled\n");
});

export const status = command({}, async ({ words, ...call }) => {
  if (words.length > 0) throw badArguments("auth status command does not accept any arguments");
  const { message, encoded } = await callMethod(
    await call.cluster(),
    "/etcdserverpb.Auth/AuthStatus",
  );
  await call.print({
    encoded,
    simple: () => [
      `Authentication Status: ${message.flag("enabled")}`,
      `AuthRevision: ${message.id("authRevision")}`,
    ],
  });
});
