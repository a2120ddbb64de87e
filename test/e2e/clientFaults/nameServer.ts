// A DNS server on 127.0.0.1:53 that becomes the resolver of the current mount namespace.
import { execFileSync } from "node:child_process";
import { createSocket } from "node:dgram";
import { once } from "node:events";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { tempDir } from "../../../bench/harness/tempDir.ts";

const headerBytes = 12;
const typeA = 1;
/** A pointer to the question's name, the type A, the class IN, a TTL of 0, and four bytes of data. */
const recordHead = [0xc0, headerBytes, 0, typeA, 0, 1, 0, 0, 0, 0, 0, 4];

export class NameServer {
  /** The IPv4 addresses of each name. */
  readonly addresses = new Map<string, readonly string[]>();
  /** Queries for these names get no response. */
  readonly hangingNames = new Set<string>();
  readonly #socket = createSocket("udp4");

  async start(): Promise<void> {
    this.#socket.on("message", (query, { port, address }) => {
      const response = this.#respond(query);
      if (response !== undefined) this.#socket.send(response, port, address);
    });
    await once(this.#socket.bind(53, "127.0.0.1"), "listening");

    const file = join(tempDir(), "resolv.conf");
    writeFileSync(file, "nameserver 127.0.0.1\n");
    execFileSync("mount", ["--bind", file, "/etc/resolv.conf"]);
  }

  #respond(query: Buffer): Buffer | undefined {
    const labels: string[] = [];
    let offset = headerBytes;
    for (let length = query.readUInt8(offset); length > 0; length = query.readUInt8(offset)) {
      labels.push(query.toString("latin1", offset + 1, offset + 1 + length));
      offset += 1 + length;
    }

    const name = labels.join(".").toLowerCase();
    if (this.hangingNames.has(name)) return undefined;

    const known = this.addresses.get(name);
    const addresses = query.readUInt16BE(offset + 1) === typeA ? (known ?? []) : [];
    const head = Buffer.from(query.subarray(0, offset + 5));
    // The flags mean a recursive response, with NXDOMAIN for an unknown name.
    head.writeUInt16BE(known === undefined ? 0x8183 : 0x8180, 2);
    head.writeUInt16BE(addresses.length, 6);
    head.writeUInt32BE(0, 8);

    const records = addresses.map((ip) =>
      Buffer.from([...recordHead, ...ip.split(".").map(Number)]),
    );
    return Buffer.concat([head, ...records]);
  }
}
