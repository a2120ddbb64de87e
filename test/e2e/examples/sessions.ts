// Sessions of a web site: each ends half an hour after its user was last seen.
import { randomUUID } from "node:crypto";
import type { Client } from "../../../src/quorlet.ts";

const idleSec = 30 * 60;

export async function logIn(client: Client, user: string): Promise<string> {
  const id = randomUUID();
  await client.put(`sessions/${id}`, user, { ttl: idleSec });
  return id;
}

/** @returns whose session it is, which then lasts half an hour again; undefined when it is over. */
export async function userOf(client: Client, id: string): Promise<string | undefined> {
  const session = await client.get(`sessions/${id}`);
  if (session === undefined) return undefined;
  const leftSec = await client.renewLease(session.lease);
  return leftSec > 0 ? session.text() : undefined;
}
