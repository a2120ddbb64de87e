// Reads the certificates that the flags of a command name.

import { createSecureContext } from "node:tls";
import { badArguments, Failure } from "../../admin/failure.ts";
import { errorCode, errorMessage } from "../../base/builtins.ts";
import { utf8Text } from "../../base/bytes.ts";
import { fileErrorReason } from "../../base/fileError.ts";
import type { TlsOptions } from "../../client/connection/tlsOptions.ts";
import type { Globals } from "../globals.ts";

export type TlsFlags = Pick<
  Globals,
  "cacert" | "cert" | "key" | "insecure-skip-tls-verify" | "insecure-transport"
>;

/**
 * @returns undefined if no flag requires TLS.
 * @throws {Failure} if a file cannot be read.
 */
export async function readTlsFiles(
  flags: TlsFlags,
  mayRetry = true,
): Promise<TlsOptions | undefined> {
  const { cacert, cert, key } = flags;
  if ((cert === "") !== (key === "")) {
    throw badArguments(`KeyFile and CertFile must both be present[key: ${key}, cert: ${cert}]`);
  }
  if (cacert === "" && cert === "" && flags["insecure-transport"]) return undefined;

  const { readFile, stat } = await import("node:fs/promises");
  const readText = async (path: string): Promise<string> => {
    try {
      return utf8Text(await readFile(path));
    } catch (error) {
      const isMissing = errorCode(error) === "ENOENT";
      const reason = isMissing ? "no such file or directory" : fileErrorReason(error);
      throw new Failure(`open ${path}: ${reason}`, 128, { cause: error });
    }
  };
  const tls = {
    ...(cacert !== "" && { ca: await readText(cacert) }),
    ...(cert !== "" && { cert: await readText(cert), key: await readText(key) }),
    ...(flags["insecure-skip-tls-verify"] && { rejectUnauthorized: false }),
  };

  try {
    if (cert !== "") createSecureContext({ ...tls, ca: [] });
  } catch (error) {
    // A renewal may have replaced the files between the two reads. A pipe can be read only once.
    const isFile = async (path: string): Promise<boolean> =>
      path === "" || (await stat(path)).isFile();
    if (mayRetry && errorCode(error) === "ERR_OSSL_X509_KEY_VALUES_MISMATCH") {
      const areFiles = await Promise.all([cacert, cert, key].map(isFile));
      if (areFiles.every(Boolean)) return readTlsFiles(flags, false);
    }
    throw new Failure(
      `${cert} and ${key} must contain a PEM certificate and its key: ${errorMessage(error)}`,
    );
  }
  return tls;
}

/**
 * Uses the system's certificate authorities if no file is given, since Node's list differs from
 * them.
 */
export async function withIssuers(
  tls: TlsOptions,
  environment: NodeJS.ProcessEnv,
): Promise<TlsOptions> {
  if (tls.ca !== undefined || tls.rejectUnauthorized === false) return tls;
  const { issuersOfSystem } = await import("../../net/systemIssuers.ts");
  const issuers = issuersOfSystem(environment).map(String);
  return issuers.length === 0 ? tls : { ...tls, ca: issuers };
}
