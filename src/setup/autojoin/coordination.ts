// The port on which the containers of `autojoin` ask each other for their state and for join
// tokens. TLS with a pre-shared key authenticates both sides, so it works before any CA exists and
// after the CAs are replaced. A request is one line, and the response is JSON.

import { createHash } from "node:crypto";
import { createServer, type TLSSocket } from "node:tls";
import { attempt } from "../../base/attempt.ts";
import { StartError } from "../../base/startError.ts";
import { dial } from "../../net/dial.ts";
import { requestTimeoutText } from "../../net/errorText.ts";
import { listenOn } from "../../net/listen.ts";
import { errorReason, type Json, readBody } from "../../pki/protocol.ts";
import { readTextFile } from "../../storage/jsonFile.ts";
import { httpsUrl, listenHost } from "../hostName.ts";

/** `members` and `token` need a quorum. */
export type Question = "state" | "members" | "token" | "authorities";

const secretLengthMin = 32;
const connectionsMax = 128;
const connectMsMax = 3_000;
const responseMsMax = 20_000;
const requestLengthMax = 64;
/** This is enough for the longest list of client certificates. */
const responseLengthMax = 16 << 20;
/** TLS 1.3 would let a server present a certificate instead of proving that it has the key. */
const protocol = { ciphers: "ECDHE-PSK-CHACHA20-POLY1305", maxVersion: "TLSv1.2" } as const;

export class Coordination {
  readonly #secretFile: string;
  readonly #port: number;

  constructor(secretFile: string, port: number) {
    this.#secretFile = secretFile;
    this.#port = port;
  }

  /** The key is read for each connection, so that the secret can be replaced without a restart. */
  readKey(): Buffer {
    const secret = readTextFile(this.#secretFile).trim();
    if (secret.length >= secretLengthMin) return createHash("sha256").update(secret).digest();
    throw new StartError(
      `${this.#secretFile} must hold at least ${secretLengthMin} random characters; it has ${secret.length}`,
    );
  }

  /** Listens until the process exits. */
  async listen(host: string, respond: (question: string) => Promise<Json>): Promise<void> {
    const pskCallback = (): Buffer | null => attempt(() => this.readKey()) ?? null;

    const serve = (socket: TLSSocket): void => {
      let text = "";
      socket.setTimeout(responseMsMax, () => socket.destroy()).on("error", () => socket.destroy());
      socket.on("data", async function onData(bytes: Buffer): Promise<void> {
        text += bytes;
        if (!text.endsWith("\n") && text.length < requestLengthMax) return;

        socket.off("data", onData);
        const json = await respond(text.trim()).catch((error) => ({ error: errorReason(error) }));
        socket.end(JSON.stringify(json));
      });
    };

    const server = createServer(
      { ...protocol, pskCallback, handshakeTimeout: connectMsMax },
      serve,
    );
    server.maxConnections = connectionsMax;
    server.on("tlsClientError", (_, socket) => socket.destroy());
    await listenOn(server, { host: listenHost(host), port: this.#port });
    server.unref();
  }

  async ask(host: string, question: Question): Promise<Json> {
    try {
      const psk = this.readKey();
      const socket = await dial(new URL(httpsUrl(host, this.#port)), {
        timeoutMs: connectMsMax,
        tls: {
          ...protocol,
          pskCallback: () => ({ psk, identity: "quorlet-autojoin" }),
          checkServerIdentity: () => undefined,
        },
      });

      socket.setTimeout(responseMsMax, () => socket.destroy(new Error(requestTimeoutText)));
      socket.write(`${question}\n`);
      const json = await readBody(socket, responseLengthMax);
      if (json.error !== undefined) throw new Error(`${json.error}`);
      return json;
    } catch (cause) {
      const reason = errorReason(cause).replace(
        /^.*bad record mac.*$/s,
        "it has a different secret",
      );
      throw new Error(`${host}: ${reason}`, { cause });
    }
  }
}
