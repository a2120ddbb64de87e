// Gives the current namespaces their own addresses, name servers and files for name resolution.
import { execFileSync } from "node:child_process";
import { createSocket } from "node:dgram";
import { once } from "node:events";
import { readlinkSync, writeFileSync } from "node:fs";
import { isIP } from "node:net";
import { join } from "node:path";

export const ResponseFlags = {
  ok: 0x8180,
  truncated: 0x8380,
  serverFailure: 0x8182,
  noSuchName: 0x8183,
  refused: 0x8185,
} as const;

export interface Response {
  /** An IPv6 address must have all eight groups. */
  readonly addresses?: readonly string[];
  readonly flags?: number;
  readonly delayMs?: number;
}

/** @returns undefined for no response. The family is 0 for a query that is not for an address. */
export type NameServer = (name: string, family: number) => Response | undefined;

export interface NameHost {
  readonly servers: readonly NameServer[];
  /** The lines of resolv.conf after those for the servers. */
  readonly resolvConf?: string;
  readonly hosts?: string;
  readonly services?: string;
  readonly ownAddress?: string;
  readonly variables?: Readonly<Record<string, string>>;
}

const headerBytes = 12;
const familyOfType: Readonly<Record<number, number>> = { 1: 4, 28: 6 };

export async function setUpHost(host: NameHost, directory: string): Promise<void> {
  for (const kind of ["mnt", "net"]) {
    const [own, parents] = ["self", process.ppid].map((id) =>
      readlinkSync(`/proc/${id}/ns/${kind}`),
    );
    if (own === parents) throw new Error(`this process needs its own ${kind} namespace`);
  }

  execFileSync("ip", ["link", "set", "lo", "up"]);
  execFileSync("ip", ["address", "add", host.ownAddress ?? "10.1.0.9", "dev", "lo"]);
  Object.assign(process.env, host.variables);

  let serverLines = "";
  for (const [i, server] of host.servers.entries()) {
    const address = `127.0.53.${i + 1}`;
    await listen(server, address);
    serverLines += `nameserver ${address}\n`;
  }

  const files = {
    "resolv.conf": serverLines + (host.resolvConf ?? "search ."),
    hosts: `127.0.0.1 localhost\n${host.hosts ?? ""}`,
    "nsswitch.conf": `hosts: ${host.services ?? "files dns"}`,
  };
  for (const [name, text] of Object.entries(files)) {
    writeFileSync(join(directory, name), `${text}\n`);
    execFileSync("mount", ["--bind", join(directory, name), `/etc/${name}`]);
  }
}

async function listen(server: NameServer, address: string): Promise<void> {
  const socket = createSocket("udp4", (query, from) => {
    const labels: string[] = [];
    let offset = headerBytes;
    for (let length = query.readUInt8(offset); length > 0; length = query.readUInt8(offset)) {
      labels.push(query.toString("latin1", offset + 1, offset + 1 + length));
      offset += 1 + length;
    }

    const type = query.readUInt16BE(offset + 1);
    const response = server(labels.join(".").toLowerCase(), familyOfType[type] ?? 0);
    if (response === undefined) return;

    const bytes = encodeResponse(query.subarray(0, offset + 5), type, response);
    setTimeout(() => socket.send(bytes, from.port, from.address), response.delayMs ?? 0);
  });
  await once(socket.bind(53, address).unref(), "listening");
}

function encodeResponse(question: Buffer, type: number, response: Response): Buffer {
  const { addresses = [], flags = ResponseFlags.ok } = response;
  const matching = addresses.filter((address) => isIP(address) === familyOfType[type]);

  const head = Buffer.from(question);
  head.writeUInt16BE(flags, 2);
  head.writeUInt16BE(matching.length, 6);
  head.writeUInt32BE(0, 8);

  // Each record has a pointer to the question's name, the type, the class IN and a TTL of 0.
  const records = matching
    .map(encodeAddress)
    .map((data) =>
      Buffer.of(0xc0, headerBytes, 0, type, 0, 1, 0, 0, 0, 0, 0, data.length, ...data),
    );
  return Buffer.concat([head, ...records]);
}

function encodeAddress(address: string): Buffer {
  if (isIP(address) === 4) return Buffer.from(address.split(".").map(Number));
  const groups = address.split(":").map((group) => group.padStart(4, "0"));
  return Buffer.from(groups.join(""), "hex");
}
