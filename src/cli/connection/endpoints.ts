// Converts the endpoints from the command line to URLs.

import { createSecureContext } from "node:tls";
import { errorCode, errorMessage } from "../../base/builtins.ts";
import { utf8Text } from "../../base/bytes.ts";
import { fileErrorReason } from "../../base/fileError.ts";
import type { TlsOptions } from "../../client/connection/tlsOptions.ts";
import { innerUrl, isTunnelUrl, type TunnelRoute, tunnelTo } from "../../protocol/net/tunnelUrl.ts";
import { badArguments, Failure } from "../failure.ts";

export interface TlsFlags {
  readonly cacert: string;
  readonly cert: string;
  readonly key: string;
  readonly "insecure-skip-tls-verify": boolean;
  readonly "insecure-transport": boolean;
}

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
  environment: Readonly<Record<string, string | undefined>>,
): Promise<TlsOptions> {
  if (tls.ca !== undefined || tls.rejectUnauthorized === false) return tls;
  const { issuersOfSystem } = await import("../../protocol/net/systemIssuers.ts");
  const issuers = issuersOfSystem(environment).map(String);
  return issuers.length === 0 ? tls : { ...tls, ca: issuers };
}

export interface Endpoint {
  readonly origin: string;
  readonly isSecure: boolean;
  /** A unix socket to dial. The origin then only names the server. */
  readonly socketPath?: string;
  readonly tunnel?: TunnelRoute | undefined;
}

/**
 * @param hasTls whether an endpoint with `unix:` or without a scheme uses TLS.
 * @returns undefined if the address is invalid.
 */
export function parseEndpoint(endpoint: string, hasTls: boolean): Endpoint | undefined {
  // The common path avoids regular expressions, because compiling them would delay every command.
  if (endpoint.startsWith("unix:") || endpoint.startsWith("unixs:")) {
    const path = endpoint.replace(/^unixs?:(\/\/)?/, "");
    return socketEndpoint(path, hasTls || endpoint.startsWith("unixs:"));
  }
  if (isTunnelUrl(endpoint)) {
    const { origin } = new URL(innerUrl(endpoint));
    return { origin, isSecure: true, tunnel: tunnelTo("client", endpoint) };
  }

  const scheme = ["http://", "https://"].find((start) => endpoint.toLowerCase().startsWith(start));
  const rest = endpoint.slice(scheme?.length);
  const isSecure = scheme === undefined ? hasTls : scheme === "https://";
  const defaultHost = rest.startsWith(":") && rest !== ":" ? "127.0.0.1" : "";
  const url = `${isSecure ? "https" : "http"}://${defaultHost}${rest}`;
  if (rest === "" || rest.includes("://") || !URL.canParse(url)) return undefined;

  const { origin } = new URL(url);
  // Only an explicit https URL can be that of a tunnel.
  if (scheme === "https://") return { origin, isSecure, tunnel: tunnelTo("client", url) };
  return { origin, isSecure };
}

/** As in etcd, the certificate must be for the name of the socket's file, without a `:port`. */
function socketEndpoint(socketPath: string, isSecure: boolean): Endpoint | undefined {
  if (socketPath === "") return undefined;
  if (!isSecure) return { origin: "http://localhost", isSecure, socketPath };

  const name = socketPath.slice(socketPath.lastIndexOf("/") + 1).replace(/:\d*$/, "");
  const isHost = /^([\w.-]+|\[[\da-f:]+\])$/i.test(name) && URL.canParse(`https://${name}`);
  return { origin: `https://${isHost ? name : "socket.invalid"}`, isSecure, socketPath };
}
