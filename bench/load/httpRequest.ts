// An HTTP/1.1 request to a member, with the same address forms and credentials as gRPC.
import { type ClientRequest, request as plainRequest, type RequestOptions } from "node:http";
import { request as secureRequest } from "node:https";
import { type Access, addressOf } from "./grpcConnection.ts";

export function httpRequest(
  endpoint: string,
  access: Access,
  options: RequestOptions,
): ClientRequest {
  const { url, socketPath } = addressOf(endpoint, access);
  const headers = access.token ? { authorization: access.token } : {};
  const request = url.protocol === "https:" ? secureRequest : plainRequest;
  return request(url, { ...access.tls, socketPath, headers, agent: false, ...options });
}
