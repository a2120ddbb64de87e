// Reads a directory that `quorlet credentials` has written. It holds no paths, so it can be moved.
import { FileError, namingFile } from "../base/fileError.ts";
import { isTunnelUrl } from "../net/tunnelUrl.ts";

export const credentialNames = { ca: "ca.crt", key: "client.key", cert: "client.crt" } as const;
/** This file has the endpoints that Quorlet last listed, and is empty if the user chose them. */
export const membersName = ".members";

/** A tunnel's URL also counts, since it carries https. */
export const isHttpsUrl = (url: string): boolean =>
  (url.startsWith("https://") && URL.canParse(url)) || isTunnelUrl(url);

/** The client URLs in a member's response, as the directory lists them. */
export function endpointsIn({ endpoints }: Readonly<Record<string, unknown>>): string {
  return Array.isArray(endpoints) ? endpoints.map(String).filter(isHttpsUrl).join() : "";
}

/** The order of the URLs differs between members, and changes when one restarts. */
export const hasSameUrls = (a: string, b: string): boolean =>
  a.split(",").sort().join() === b.split(",").sort().join();

/** Converts the file `endpoints` to a list with commas. If edited, it may have one URL per line. */
export const parseEndpoints = (text: string): string => text.match(/[^\s,]+/g)?.join() ?? "";

/**
 * @param endpoints replace those that the directory lists.
 * @returns values for etcdctl's flags of the same names.
 * @throws if the list of endpoints cannot be read, or is empty.
 */
export function directoryFlags(directory: string, endpoints?: string) {
  const { readFileSync } = process.getBuiltinModule("node:fs");
  const file = (name: string): string =>
    process.getBuiltinModule("node:path").resolve(directory, name);

  const path = file("endpoints");
  const list =
    endpoints ?? parseEndpoints(namingFile("read", path, () => readFileSync(path, "utf8")));
  // An empty ETCDCTL_ENDPOINTS would select the default endpoint.
  if (endpoints === undefined && list === "") {
    throw new FileError("use", path, new Error("it lists no client URL"));
  }

  return {
    endpoints: list,
    cacert: file(credentialNames.ca),
    cert: file(credentialNames.cert),
    key: file(credentialNames.key),
  };
}
