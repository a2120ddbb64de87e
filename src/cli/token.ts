// Logs a user in with name and password. The returned token is sent with each call.
import { Reader } from "../protocol/proto/reader.ts";
import { Writer } from "../protocol/proto/writer.ts";
import type { Credentials } from "./cluster.ts";

/** @returns undefined if the response contains no token. */
export async function tokenFor(
  { name, password }: Credentials,
  call: (path: string, message: Uint8Array) => Promise<Uint8Array>,
): Promise<string | undefined> {
  const writer = new Writer();
  writer.string(0x12, password);
  writer.string(0x0a, name);
  const reader = new Reader(await call("/etcdserverpb.Auth/Authenticate", writer.finish()));
  let token: string | undefined;
  for (let tag = reader.tag(); tag !== 0; tag = reader.tag()) {
    if (tag === 0x12) token = reader.string();
    else reader.skip(tag, 0);
  }
  return token;
}
