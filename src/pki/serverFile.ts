// servers.json: the URLs of `join --server`. They are not in member.json, because `join` changes
// them while the member is running.

import { rm } from "node:fs/promises";
import { isDeepStrictEqual } from "node:util";
import { tunnelPrefix } from "../net/tunnelUrl.ts";
import { inheritOwner } from "../storage/fileOwner.ts";
import { readJson, writeJsonFile } from "../storage/jsonFile.ts";
import type { PkiDirectory } from "./pkiDirectory.ts";
import { listOf } from "./protocol.ts";

/** An https URL may be that of a peer port or of a tunnel, so both are tried. */
export function expandServer(server: string): readonly string[] {
  if (!server.includes("://")) return [`https://${server}`];
  return server.startsWith("https://") ? [server, `${tunnelPrefix}${server}`] : [server];
}

export async function readServers(pki: PkiDirectory): Promise<readonly string[]> {
  const json = await readJson(pki.file("servers.json"));
  return listOf(json?.servers).map(String);
}

export async function saveServers(pki: PkiDirectory, servers: readonly string[]): Promise<void> {
  if (isDeepStrictEqual(await readServers(pki), servers)) return;

  const file = pki.file("servers.json");
  if (servers.length === 0) return rm(file, { force: true });

  await writeJsonFile(file, { format: 1, servers });
  inheritOwner({ file, reference: pki.path });
}
