// Namespaces for the tests of transactions, and their contents as text.
import type { Client, KeyValue } from "../../../src/quorlet.ts";

export const textOf = (pairs: readonly KeyValue[]): string =>
  pairs.map((pair) => `${pair.keyText()}=${pair.text()}`).join(" ");

export const contentsOf = async (client: Client): Promise<string> =>
  textOf((await client.getAll({ all: true })).pairs);

/** @returns a function that creates a new namespace with the given keys, whose values are "0". */
export function namespacesOf(root: () => Client): (...keys: string[]) => Promise<Client> {
  let count = 0;
  return async (...keys) => {
    const client = root().namespace(`space${++count}/`);
    await Promise.all(keys.map((key) => client.put(key, "0")));
    return client;
  };
}
