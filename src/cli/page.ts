// Reads a page that a member serves besides gRPC, such as /metrics.
import { request as requestPlain } from "node:http";
import { request as requestSecure } from "node:https";
import type { TlsOptions } from "../client/connection/tlsOptions.ts";
import type { Endpoint } from "./endpoints.ts";

const pageMsMax = 2_000;
const pageBytesMax = 16 << 20;

/** @returns undefined if that fails, since the other results are still useful. */
export function readPage(
  { origin, isSecure, socketPath }: Endpoint,
  path: string,
  tls: TlsOptions,
): Promise<string | undefined> {
  return new Promise((resolve) => {
    const request = isSecure ? requestSecure : requestPlain;
    const asked = request(origin, { ...tls, path, socketPath, timeout: pageMsMax, agent: false });
    asked.on("response", (response) => {
      let text = "";
      response.setEncoding("utf8");
      response.on("data", (part: string) => {
        text += part;
        if (text.length > pageBytesMax) asked.destroy();
      });
      response.on("end", () => resolve(response.statusCode === 200 ? text : undefined));
      response.on("error", () => resolve(undefined));
    });
    asked.on("timeout", () => asked.destroy());
    asked.on("error", () => resolve(undefined));
    asked.on("close", () => resolve(undefined));
    asked.end();
  });
}
