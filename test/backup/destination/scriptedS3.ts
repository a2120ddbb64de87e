// An S3 server on loopback that gives scripted responses.
import { once } from "node:events";
import { createServer, type IncomingMessage, type RequestListener } from "node:http";
import type { AddressInfo, Server } from "node:net";
import { buffer } from "node:stream/consumers";
import { after } from "node:test";
import { S3Destination } from "../../../src/backup/destination/s3.ts";
import type { S3Options } from "../../../src/backup/destination/s3Bucket.ts";
import { parseS3Settings } from "../../../src/backup/destination/s3Settings.ts";

// Also when a test file runs without the test runner.
process.env.AWS_EC2_METADATA_DISABLED = "true";

export const keys = { AWS_ACCESS_KEY_ID: "id", AWS_SECRET_ACCESS_KEY: "secret\n" };

export const reply =
  (status: number, body = "", headers = {}): RequestListener =>
  (_, response) =>
    response.writeHead(status, headers).end(body);
export const failure = (status: number, code: string): RequestListener =>
  reply(status, `<Error><Code>${code}</Code></Error>`);
export const listing = (content = ""): RequestListener =>
  reply(200, `<ListBucketResult>${content}</ListBucketResult>`);
export const listed = (key: string): string =>
  `<Contents><Key>${key}</Key><Size>1</Size></Contents>`;
export const uploadStarted = reply(
  200,
  "<InitiateMultipartUploadResult><UploadId>u</UploadId></InitiateMultipartUploadResult>",
);
export const disconnect: RequestListener = ({ socket }) => socket.destroy();

/** Serves until the tests of the file end. @returns the port. */
export async function listen(server: Server): Promise<number> {
  server.on("connection", (socket) => socket.unref());
  await once(server.listen(0, "127.0.0.1").unref(), "listening");
  after(() => void server.close());
  return (server.address() as AddressInfo).port;
}

export interface OpenOptions extends Partial<S3Options> {
  readonly variables?: NodeJS.ProcessEnv;
  readonly idleTimeoutMs?: number;
}

export class ScriptedS3 {
  /** Those since the last call of `open`. */
  readonly requests: (IncomingMessage & { body: Buffer })[] = [];
  url = "";
  #script: RequestListener[] = [];

  static async start(): Promise<ScriptedS3> {
    const s3 = new ScriptedS3();
    s3.url = `http://127.0.0.1:${await listen(createServer(s3.serve))}`;
    return s3;
  }

  readonly serve: RequestListener = async (request, response) => {
    const body = await buffer(request).catch(() => undefined);
    if (body === undefined) return;
    this.requests.push(Object.assign(request, { body }));
    (this.#script.shift() ?? reply(418))(request, response);
  };

  /** Opens s3://backups. A request is retried three times at most, without a pause. */
  open(responses: readonly RequestListener[], options: OpenOptions = {}): Promise<S3Destination> {
    const { variables, idleTimeoutMs = 60_000, ...others } = options;
    this.#script = [...responses];
    this.requests.length = 0;
    const environment = { ...keys, AWS_ENDPOINT_URL: this.url, ...variables };
    const limits = { idleTimeoutMs, retryDelaysMs: [0, 0, 0] };
    const settings = parseS3Settings("s3://backups", environment);
    return S3Destination.open(settings, { write: false, limits, ...others });
  }
}
