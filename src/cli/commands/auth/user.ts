// The commands user add, delete, get, list, passwd, grant-role and revoke-role.

import { callMethod } from "../../../admin/connection/callMethod.ts";
import { badArguments, Failure, onlyArgument } from "../../../admin/failure.ts";
import type { CommandText } from "../../../admin/text/commandText.ts";
import { parsed } from "../../../client/kv/results.ts";
import { decodeUserGetResponse } from "../../../protocol/proto/authCodec.ts";
import { command } from "../../command.ts";
import type { FlagTable } from "../../flags/clientSyntax.ts";
import { requireUtf8 } from "../../input/words.ts";
import type { CommandIo } from "../../io/environment.ts";
import { roleReport } from "../../output/roleReport.ts";
import { callAuth, changeAuth } from "./changeAuth.ts";

const passwordFlags = {
  interactive: {
    kind: "bool",
    fallback: "true",
    help: "prompt for the password; if false, read it from standard input",
  },
} as const satisfies FlagTable;

const addFlags = {
  ...passwordFlags,
  "new-user-password": { kind: "text", help: "password of the new user, instead of a prompt" },
  "no-password": { kind: "bool", help: "create a user who authenticates only with a certificate" },
} as const satisfies FlagTable;

export const add = command(addFlags, async ({ flags, words, io, ...call }) => {
  const typed = onlyArgument(words, "user add command requires user name as its argument");
  const given = flags["new-user-password"];
  const noPassword = flags["no-password"];

  // Unless a flag decides the password, the argument may have the form NAME:PASSWORD.
  const colon = noPassword || given !== "" ? -1 : typed.indexOf(":");
  const name = colon === -1 ? typed : typed.slice(0, colon);
  if (colon === 0) throw badArguments("empty user name is not allowed");

  let password = colon === -1 ? given : typed.slice(colon + 1);
  if (!noPassword && colon === -1 && given === "") {
    password = await readPassword(name, flags.interactive, io);
  }

  const options = { no_password: noPassword };
  await changeAuth(call, "UserAdd", { name, password, options }, `User ${name} created`);
});

export const passwd = command(passwordFlags, async ({ flags, words, io, ...call }) => {
  const name = onlyArgument(words, "user passwd command requires user name as its argument");
  const password = await readPassword(name, flags.interactive, io);

  // As in etcd, the request would succeed for such a user, and set no password.
  const { encoded } = await callAuth(call, "UserGet", { name });
  const { roles, hasNoPassword } = parsed(decodeUserGetResponse(encoded.bytes));
  if (hasNoPassword) {
    const explanation = explainNoPassword(name, roles, call.commandText);
    // Scripts for etcdctl rely on its output and exit code.
    if (call.tool === "quorlet") throw new Failure(explanation);
    io.writeError(`Warning: ${explanation}`);
  }

  await changeAuth(call, "UserChangePassword", { name, password }, "Password updated");
});

function explainNoPassword(name: string, roles: readonly string[], format: CommandText): string {
  // Creating the user again would revoke its certificates.
  const user = name === "root" ? "admin" : `${name}-login`;
  const steps = [
    format("user add", user),
    ...roles.map((role) => format("user grant-role", user, role)),
  ];

  return [
    `no password is set, because the user ${name} was created without one.`,
    "To log in with a password, create another user with the same roles:",
    ...steps.map((step) => `  ${step}`),
  ].join("\n");
}

async function readPassword(name: string, isInteractive: boolean, io: CommandIo): Promise<string> {
  if (!isInteractive) {
    const [word = ""] = /\P{White_Space}+/u.exec((await io.readLine()) ?? "") ?? [];
    return requireUtf8("the password", word);
  }

  const promptFor = async (prompt: string): Promise<string> => {
    const typed = await io.promptSecret(prompt);
    if (typed === undefined) throw badArguments("failed to ask password: EOF");
    return requireUtf8("the password", typed);
  };

  const password = await promptFor(`Password of ${name}: `);
  if (password === "") throw badArguments("empty password");
  const again = await promptFor(`Type password of ${name} again for confirmation: `);
  if (again !== password) throw badArguments("given passwords are different");
  return password;
}

export const remove = command({}, async ({ words, ...call }) => {
  const name = onlyArgument(words, "user delete command requires user name as its argument");
  await changeAuth(call, "UserDelete", { name }, `User ${name} deleted`);
});

const getFlags = {
  detail: { kind: "bool", help: "also show the permissions of each role" },
} as const satisfies FlagTable;

export const get = command(getFlags, async ({ flags, words, io, ...call }) => {
  const name = onlyArgument(words, "user get command requires user name as its argument");
  const cluster = await call.cluster();
  const { message, encoded } = await callMethod(cluster, "/etcdserverpb.Auth/UserGet", { name });
  const roles = message.texts("roles");

  if (!flags.detail) {
    await call.print({
      encoded,
      simple: () => [`User: ${name}`, ["Roles:", ...roles].join(" ")],
    });
    return;
  }

  io.write(`User: ${name}\n`);
  for (const role of roles) {
    io.write("\n");
    await call.print(
      roleReport(role, await callMethod(cluster, "/etcdserverpb.Auth/RoleGet", { role })),
    );
  }
});

export const list = command({}, async ({ words, ...call }) => {
  if (words.length > 0) throw badArguments("user list command requires no arguments");
  const { message, encoded } = await callAuth(call, "UserList");
  const users = message.texts("users");
  await call.print({ encoded, simple: () => users });
});

export const grantRole = command({}, async ({ words: [user, role, ...more], ...call }) => {
  if (role === undefined || more.length > 0) {
    throw badArguments("user grant command requires user name and role name as its argument");
  }
  const confirmation = `Role ${role} is granted to user ${user}`;
  await changeAuth(call, "UserGrantRole", { user, role }, confirmation);
});

export const revokeRole = command({}, async ({ words: [name, role, ...more], ...call }) => {
  if (role === undefined || more.length > 0) {
    throw badArguments("user revoke-role requires user name and role name as its argument");
  }
  const confirmation = `Role ${role} is revoked from user ${name}`;
  await changeAuth(call, "UserRevokeRole", { name, role }, confirmation);
});
