// Sends raw gRPC messages through grpc-js, as an independent check of the wire format.
import { Client, credentials, Metadata, type ServiceError } from "@grpc/grpc-js";

const callTimeoutMs = 30_000;

/** What became of one call: the message as it came, or the status. */
export type WireResponse =
  | { readonly kind: "ok"; readonly message: Buffer }
  | { readonly kind: "error"; readonly code: number; readonly text: string };

export interface WireStream {
  next(): Promise<WireResponse>;
  send(request: Uint8Array): void;
  cancel(): void;
}

export class WireClient {
  readonly endpoint: string;
  readonly #client: Client;

  /** @param endpoint host:port; one connection of its own, made at the first call. */
  constructor(endpoint: string, secured = credentials.createInsecure()) {
    this.endpoint = endpoint;
    // grpc-js sends an IP address as the TLS server name, which Node rejects.
    const needsName = /^[\d[]/.test(endpoint);
    this.#client = new Client(endpoint, secured, {
      ...(needsName && secured._isSecure() && { "grpc.ssl_target_name_override": "localhost" }),
      "grpc.max_receive_message_length": -1,
      "grpc.max_send_message_length": -1,
      "grpc.use_local_subchannel_pool": 1,
      "grpc.enable_retries": 0,
      "grpc.enable_channelz": 0,
    });
  }

  /** Never rejects: a failed call is a response. */
  call(path: string, request: Uint8Array, headers: Headers = {}): Promise<WireResponse> {
    return new Promise((resolve) => {
      const onResponse = (error: ServiceError | null, message?: Buffer) => {
        if (error) resolve({ kind: "error", code: error.code, text: error.details });
        else resolve({ kind: "ok", message: message ?? Buffer.alloc(0) });
      };
      const deadline = Date.now() + callTimeoutMs;
      const metadata = metadataOf(headers);
      const options = { deadline };
      this.#client.makeUnaryRequest(path, asBuffer, asIs, request, metadata, options, onResponse);
    });
  }

  /** The first word of a stream; then it is cancelled. */
  async first(path: string, request: Uint8Array, headers: Headers = {}): Promise<WireResponse> {
    const stream = this.open(path, request, headers);
    const response = await stream.next();
    stream.cancel();
    return response;
  }

  /** A stream with one request; `next` gives what it says, word by word. */
  open(path: string, request: Uint8Array, headers: Headers = {}): WireStream {
    const metadata = metadataOf(headers);
    const deadline = Date.now() + callTimeoutMs;
    const call = this.#client.makeBidiStreamRequest(path, asBuffer, asIs, metadata, { deadline });
    const printed: WireResponse[] = [];
    const waiting: ((response: WireResponse) => void)[] = [];
    const say = (response: WireResponse): void => {
      const next = waiting.shift();
      if (next === undefined) printed.push(response);
      else next(response);
    };
    call.on("data", (message: Buffer) => say({ kind: "ok", message }));
    call.on("error", ({ code, details }: ServiceError) =>
      say({ kind: "error", code, text: details }),
    );
    call.write(request);
    return {
      next: () => {
        const response = printed.shift();
        return response
          ? Promise.resolve(response)
          : new Promise((resolve) => waiting.push(resolve));
      },
      send: (message) => void call.write(message),
      cancel: () => call.cancel(),
    };
  }

  close(): void {
    this.#client.close();
  }
}

type Headers = Readonly<Record<string, string>>;

function metadataOf(headers: Headers): Metadata {
  const metadata = new Metadata();
  for (const [name, value] of Object.entries(headers)) metadata.set(name, value);
  return metadata;
}

function asBuffer(bytes: Uint8Array): Buffer {
  return Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength);
}

function asIs(bytes: Buffer): Buffer {
  return bytes;
}
