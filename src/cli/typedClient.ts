// The typed client over gRPC, for commands that run for long. It keeps leases alive and reconnects
// to members.
import { unreachable } from "../base/assert.ts";
import { Client } from "../client/client.ts";
import { asUser } from "../client/connection/authChannel.ts";
import { GrpcSocket } from "../client/connection/grpcChannel.ts";
import { SocketChannel } from "../client/connection/socketChannel.ts";
import type { DialSocket } from "../client/connection/socketPort.ts";
import type { ClusterSettings } from "./cluster.ts";
import { parseEndpoint } from "./endpoints.ts";

export function typedClient({
  endpoints,
  isSecure,
  tls,
  credentials,
  token,
}: ClusterSettings): Client {
  const urls = endpoints
    .flatMap((text) => parseEndpoint(text, isSecure) ?? [])
    .map(({ endpoint, origin, socketPath }) => (socketPath === undefined ? origin : endpoint));
  const dial: DialSocket = (url, events) => {
    const { origin, socketPath } = parseEndpoint(url, isSecure) ?? unreachable("it was checked");
    return new GrpcSocket(origin, events, { ...tls, ...(socketPath && { path: socketPath }) });
  };
  const channel = new SocketChannel(urls, dial, {
    ...(token !== "" && { headers: { token } }),
  });
  const who = credentials && { user: credentials.name, password: credentials.password };
  return new Client(asUser(channel, who));
}
