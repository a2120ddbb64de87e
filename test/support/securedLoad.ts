// Continuous writes to a cluster with mutual TLS, whose members and credentials change meanwhile.
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { credentials } from "@grpc/grpc-js";
import { WireClient } from "./clients/wireClient.ts";
import { decodeMessage, encodeMessage } from "./messages.ts";
import { retryTransient } from "./turns.ts";

const pauseMs = 20;

/** @param directory written by `quorlet credentials --out`. */
export function securedClient(endpoint: string, directory: string): WireClient {
  const read = (name: string): Buffer => readFileSync(join(directory, name));
  const secured = credentials.createSsl(read("ca.crt"), read("client.key"), read("client.crt"));
  return new WireClient(endpoint, secured);
}

export async function put(client: WireClient, key: string): Promise<boolean> {
  const request = encodeMessage("etcdserverpb.PutRequest", { key: Buffer.from(key) });
  return (await client.call("/etcdserverpb.KV/Put", request)).kind === "ok";
}

export class SecuredLoad {
  /** The directory of the credentials for new connections. */
  credentials: string;
  failures = 0;
  readonly #endpoints: readonly (() => string)[];
  readonly #acked: string[][];
  readonly #writers: Promise<void>[];
  #isStopped = false;

  /** Starts one writer for each endpoint. */
  constructor(endpoints: readonly (() => string)[], directory: string) {
    this.credentials = directory;
    this.#endpoints = endpoints;
    this.#acked = endpoints.map(() => []);
    this.#writers = endpoints.map((endpoint, writer) => this.#write(endpoint, writer));
  }

  /** Resolves when every member has acknowledged further writes. */
  async progress(): Promise<void> {
    const targets = this.#acked.map(({ length }) => length + 2);
    const hasProgressed = (): void =>
      assert.ok(this.#acked.every(({ length }, at) => length >= (targets[at] ?? 0)));
    await retryTransient(hasProgressed, "every member acknowledges writes");
  }

  async stop(): Promise<void> {
    this.#isStopped = true;
    await Promise.all(this.#writers);
  }

  /** @returns the number of acknowledged writes, after finding them all on every member. */
  async verify(): Promise<number> {
    const acked = this.#acked.flat();
    const range = { key: Buffer.from("w"), range_end: Buffer.from("x") };
    for (const endpoint of this.#endpoints) {
      const client = securedClient(endpoint(), this.credentials);
      const response = await client.call(
        "/etcdserverpb.KV/Range",
        encodeMessage("etcdserverpb.RangeRequest", range),
      );
      client.close();
      if (response.kind === "error") assert.fail(response.text);
      const { kvs } = decodeMessage("etcdserverpb.RangeResponse", response.message);
      const stored = new Set(
        (kvs as { key: Uint8Array }[]).map(({ key }) => `${Buffer.from(key)}`),
      );
      assert.deepEqual(
        acked.filter((key) => !stored.has(key)),
        [],
        `lost on ${endpoint()}`,
      );
    }
    return acked.length;
  }

  async #write(endpoint: () => string, writer: number): Promise<void> {
    let sent = 0;
    while (!this.#isStopped) {
      const directory = this.credentials;
      const client = securedClient(endpoint(), directory);
      while (!this.#isStopped && directory === this.credentials) {
        const key = `w${writer}/${sent++}`;
        if (!(await put(client, key))) {
          this.failures++;
          await sleep(10 * pauseMs);
          break;
        }
        this.#acked[writer]?.push(key);
        await sleep(pauseMs);
      }
      client.close();
    }
  }
}
