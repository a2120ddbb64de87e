// An HTTP/1.1 request to a member, with the same address forms and credentials as gRPC.
import type { ClientRequest } from "node:http";
import { type HttpOptions, httpRequest as request } from "../../src/net/httpRequest.ts";
import { type Access, resolveAddress } from "./grpcConnection.ts";

export function httpRequest(
  endpoint: string,
  access: Access,
  { path, ...options }: HttpOptions & { readonly path: string },
): ClientRequest {
  const { url, ...route } = resolveAddress(endpoint, access);
  const headers = access.token ? { authorization: access.token } : {};
  return request(new URL(path, url), { tls: access.tls, ...route, headers, ...options });
}
