// Reads a directory that `quorlet credentials` has written. It holds no paths, so it can be moved.
import { FileError, namingFile } from "../base/fileError.ts";

export const credentialNames = { ca: "ca.crt", key: "client.key", cert: "client.crt" } as const;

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
