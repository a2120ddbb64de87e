// The commands auth enable, disable and status.
import { EtcdError, errRootRoleNotExist } from "../../base/errors.ts";
import { ask } from "../callMethod.ts";
import { verb } from "../command.ts";
import { badArguments } from "../failure.ts";

/**
 * Also grants the role root to the user root, who needs it before authentication can be enabled.
 */
export const enable = verb({}, async ({ words, world, ...call }) => {
  if (words.length > 0) throw badArguments("auth enable command does not accept any arguments");
  const cluster = await call.cluster();
  try {
    await ask(cluster, "/etcdserverpb.Auth/AuthEnable");
  } catch (error) {
    if (!(error instanceof EtcdError) || error.message !== errRootRoleNotExist.message) throw error;
    await ask(cluster, "/etcdserverpb.Auth/RoleAdd", { name: "root" });
    await ask(cluster, "/etcdserverpb.Auth/UserGrantRole", { user: "root", role: "root" });
    await ask(cluster, "/etcdserverpb.Auth/AuthEnable");
  }
  world.write("Authentication Enabled\n");
});

export const disable = verb({}, async ({ words, world, ...call }) => {
  if (words.length > 0) throw badArguments("auth disable command does not accept any arguments");
  await ask(await call.cluster(), "/etcdserverpb.Auth/AuthDisable");
  world.write("Authentication Disabled\n");
});

export const status = verb({}, async ({ words, ...call }) => {
  if (words.length > 0) throw badArguments("auth status command does not accept any arguments");
  const { message, answer } = await ask(await call.cluster(), "/etcdserverpb.Auth/AuthStatus");
  await call.print({
    answer,
    simple: () => [
      `Authentication Status: ${message.flag("enabled")}`,
      `AuthRevision: ${message.id("authRevision")}`,
    ],
  });
});
