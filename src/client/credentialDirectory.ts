// Reads a directory that `quorlet credentials` has written. It holds no paths, so it can be moved.

export const credentialNames = { ca: "ca.crt", key: "client.key", cert: "client.crt" } as const;

/**
 * @param endpoints replace those that the directory lists.
 * @returns values for etcdctl's flags of the same names.
 * @throws if the list of endpoints cannot be read.
 */
export function directoryFlags(directory: string, endpoints?: string) {
  const { readFileSync } = process.getBuiltinModule("node:fs");
  const file = (name: string): string =>
    process.getBuiltinModule("node:path").resolve(directory, name);
  return {
    endpoints: endpoints ?? readFileSync(file("endpoints"), "utf8").trim(),
    cacert: file(credentialNames.ca),
    cert: file(credentialNames.cert),
    key: file(credentialNames.key),
  };
}
