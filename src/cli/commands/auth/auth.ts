// The commands auth enable, disable and status.
import { X509Certificate } from "node:crypto";
import { readFile } from "node:fs/promises";
import { callMethod } from "../../../admin/connection/callMethod.ts";
import { badArguments } from "../../../admin/failure.ts";
import { EtcdError, errRootRoleNotExist, errUserNotFound } from "../../../base/errors.ts";
import { escapeControls } from "../../../base/text/controlCharacters.ts";
import { shellWord } from "../../../base/text/shellWord.ts";
import { commonNameIn } from "../../../net/remoteCertificate.ts";
import { type Call, command } from "../../command.ts";
import { callAuth } from "./changeAuth.ts";

/**
 * Also grants the role root to the user root, who needs it before authentication can be enabled.
 */
export const enable = command({}, async ({ words, io, ...call }) => {
  if (words.length > 0) throw badArguments("auth enable command does not accept any arguments");

  const cluster = await call.cluster();
  const warning = call.tool === "quorlet" ? await lockoutWarning(call) : undefined;

  try {
    await callMethod(cluster, "/etcdserverpb.Auth/AuthEnable");
  } catch (error) {
    if (!(error instanceof EtcdError) || error.message !== errRootRoleNotExist.message) throw error;
    await callMethod(cluster, "/etcdserverpb.Auth/RoleAdd", { name: "root" });
    await callMethod(cluster, "/etcdserverpb.Auth/UserGrantRole", { user: "root", role: "root" });
    await callMethod(cluster, "/etcdserverpb.Auth/AuthEnable");
  }

  io.write("Authentication Enabled\n");
  if (warning !== undefined) io.writeError(warning);
});

/** Other clients may log in with passwords, so a certificate without a user is not an error. */
async function lockoutWarning(call: Omit<Call, "words" | "io">): Promise<string | undefined> {
  const { cert, user } = call.globals();
  if (cert === "" || user !== "" || call.line.given.has("data-dir")) return undefined;

  const name = await readFile(cert)
    .then((bytes) => commonNameIn(new X509Certificate(bytes)))
    .catch(() => undefined);
  if (name === undefined) return undefined;

  const isMissing = await callAuth(call, "UserGet", { name }).then(
    () => false,
    (error) => error instanceof EtcdError && error.message === errUserNotFound.message,
  );
  if (!isMissing) return undefined;

  const word = shellWord(escapeControls(name));
  return [
    `Warning: your certificate is for the user ${word}, who does not exist,`,
    "so it no longer grants access. To give it full access again:",
    `  quorlet user add ${word} --no-password --user root`,
    `  quorlet user grant-role ${word} root --user root`,
    "On a host of quorlet init or join, --data-dir DIR can replace --user root.",
  ].join("\n");
}

export const disable = command({}, async ({ words, io, ...call }) => {
  if (words.length > 0) throw badArguments("auth disable command does not accept any arguments");
  await callAuth(call, "AuthDisable");
  io.write("Authentication Disabled\n");
});

export const status = command({}, async ({ words, ...call }) => {
  if (words.length > 0) throw badArguments("auth status command does not accept any arguments");

  const { message, encoded } = await callAuth(call, "AuthStatus");

  await call.print({
    encoded,
    simple: () => [
      `Authentication Status: ${message.flag("enabled")}`,
      `AuthRevision: ${message.id("authRevision")}`,
    ],
  });
});
