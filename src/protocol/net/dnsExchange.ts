// Asks the name servers for the addresses of one name, over UDP (RFC 1035, section 4).
//
// Node's own queries keep the process alive, and discard a response that arrives after a
// retransmission. This client handles only the ordinary responses. It reports any other as an
// error, after which the system resolver decides.
import type { Socket } from "node:dgram";
import { isIPv6, SocketAddress } from "node:net";
import { clearTimeout, setTimeout } from "../../base/time/realTimers.ts";

export interface NameServer {
  readonly address: string;
  readonly port: number;
}

export interface AddressQuery {
  readonly name: string;
  readonly family: 4 | 6;
}

/** The first pause before the query goes to the next server. It doubles, up to the maximum. */
const resendMsMin = 400;
const resendMsMax = 1_000;
/** By default, the system resolver waits as long for one server. */
const queryMsMax = 10_000;

const headerBytes = 12;
const labelBytesMax = 63;
const recordTypes = { 4: 1, 6: 28 } as const;
const addressBytes = { 4: 4, 6: 16 } as const;
const Flag = { response: 0x8000, truncated: 0x0200, recursionDesired: 0x0100 } as const;
const ResponseCode = { mask: 0xf, noError: 0, noSuchName: 3 } as const;

export const dnsError = (code: string, name: string): Error =>
  Object.assign(new Error(`cannot resolve ${name} (${code})`), { code });

/**
 * The exchange does not keep the process alive.
 *
 * @throws an error with the code ENOTFOUND, ENODATA, ETIMEOUT, ESERVFAIL or ECANCELLED.
 */
export function exchange(
  query: AddressQuery,
  servers: readonly NameServer[],
  signal: AbortSignal,
): Promise<string[]> {
  const usable = [...servers];
  const sockets = new Map<NameServer, Socket>();
  let resendTimer: NodeJS.Timeout | undefined;
  let deadline: NodeJS.Timeout | undefined;

  return new Promise<string[]>((resolve, reject) => {
    const request = encodeQuery(query);
    const fail = (code: string): void => reject(dnsError(code, query.name));

    const dropServer = (server: NameServer): void => {
      if (!usable.includes(server)) return;
      usable.splice(usable.indexOf(server), 1);
      sendToNext(resendMsMin);
    };

    const onMessage = (server: NameServer, message: Buffer): void => {
      if (!isResponseTo(request, message)) return;

      const result = decodeResponse(message, request.length, query.family);
      if (result === "ESERVFAIL") dropServer(server);
      else if (typeof result === "string") fail(result);
      else resolve(result);
    };

    const connectAndSend = (server: NameServer): void => {
      const socket = createSocket(server);
      sockets.set(server, socket);
      socket.on("error", () => dropServer(server));
      socket.on("message", (message) => onMessage(server, message));
      socket.on("connect", () => socket.send(request));
      // A connected socket receives only from this server, and reports a closed port.
      socket.connect(server.port, server.address);
    };

    const sendToNext = (pauseMs: number): void => {
      const server = usable.shift();
      if (server === undefined) {
        fail("ESERVFAIL");
        return;
      }
      usable.push(server);

      clearTimeout(resendTimer);
      const nextPauseMs = Math.min(2 * pauseMs, resendMsMax);
      resendTimer = setTimeout(sendToNext, pauseMs, nextPauseMs).unref();

      try {
        const socket = sockets.get(server);
        if (socket === undefined) connectAndSend(server);
        else socket.send(request);
      } catch {
        dropServer(server);
      }
    };

    signal.addEventListener("abort", () => fail("ECANCELLED"));
    deadline = setTimeout(fail, queryMsMax, "ETIMEOUT").unref();
    sendToNext(resendMsMin);
  }).finally(() => {
    // A late error of a socket must not lead to another server.
    usable.length = 0;
    clearTimeout(resendTimer);
    clearTimeout(deadline);
    for (const socket of sockets.values()) socket.close();
  });
}

function createSocket({ address }: NameServer): Socket {
  const dgram = process.getBuiltinModule("node:dgram");
  return dgram.createSocket(isIPv6(address) ? "udp6" : "udp4").unref();
}

function encodeQuery({ name, family }: AddressQuery): Buffer {
  const header = Buffer.alloc(headerBytes);
  process.getBuiltinModule("node:crypto").randomFillSync(header, 0, 2);
  header.writeUInt16BE(Flag.recursionDesired, 2);
  // The query has one question.
  header.writeUInt16BE(1, 4);

  const parts = [header];
  for (const label of name.replace(/\.$/, "").split(".")) {
    const bytes = Buffer.from(label);
    if (bytes.length === 0 || bytes.length > labelBytesMax) throw dnsError("ENOTFOUND", name);
    parts.push(Buffer.of(bytes.length), bytes);
  }

  // The name ends with an empty label. The type and the class IN follow.
  return Buffer.concat([...parts, Buffer.of(0, 0, recordTypes[family], 0, 1)]);
}

/** A response repeats the ID and the question, except that an error may lack the question. */
function isResponseTo(request: Buffer, message: Buffer): boolean {
  if (message.length < headerBytes || (message.readUInt16BE(2) & Flag.response) === 0) return false;
  if (message.readUInt16BE(0) !== request.readUInt16BE(0)) return false;

  const readQuestion = (bytes: Buffer): string =>
    bytes.toString("latin1", headerBytes, request.length).toLowerCase();
  return message.length === headerBytes || readQuestion(message) === readQuestion(request);
}

/** @param answersOffset is the position after the question. */
function decodeResponse(
  message: Buffer,
  answersOffset: number,
  family: 4 | 6,
): string[] | "ENOTFOUND" | "ENODATA" | "ESERVFAIL" {
  const flags = message.readUInt16BE(2);
  const code = flags & ResponseCode.mask;
  if (code === ResponseCode.noSuchName) return "ENOTFOUND";
  if (code !== ResponseCode.noError || (flags & Flag.truncated) !== 0) return "ESERVFAIL";

  const addresses: string[] = [];
  let offset = answersOffset;
  try {
    for (let left = message.readUInt16BE(6); left > 0; left--) {
      // A record has a name, a type, a class, a TTL, and its data with their length.
      offset = skipName(message, offset);
      const type = message.readUInt16BE(offset);
      const length = message.readUInt16BE(offset + 8);
      const data = message.subarray(offset + 10, offset + 10 + length);
      offset += 10 + length;

      // The other records are the aliases that lead to the addresses.
      if (type !== recordTypes[family]) continue;
      if (data.length !== addressBytes[family]) return "ESERVFAIL";
      addresses.push(formatAddress(data));
    }
  } catch {
    // The message ends within a record.
    return "ESERVFAIL";
  }
  return addresses.length > 0 ? addresses : "ENODATA";
}

/** A name ends with an empty label, or with a pointer of two bytes. */
function skipName(message: Buffer, start: number): number {
  let offset = start;
  while (true) {
    const length = message.readUInt8(offset);
    if (length === 0) return offset + 1;
    if (length > labelBytesMax) return offset + 2;
    offset += 1 + length;
  }
}

function formatAddress(bytes: Buffer): string {
  if (bytes.length === addressBytes[4]) return bytes.join(".");

  const address = bytes.toString("hex").replace(/.{4}(?!$)/g, "$&:");
  return new SocketAddress({ address, family: "ipv6" }).address;
}
