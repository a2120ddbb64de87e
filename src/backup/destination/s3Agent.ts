// Creates the HTTP agent that reaches an S3 server, directly or through a proxy.
import { once } from "node:events";
import http from "node:http";
import https from "node:https";
import type { Socket } from "node:net";
import { TLSSocket } from "node:tls";
import { HttpProxyAgent } from "http-proxy-agent";
import { HttpsProxyAgent } from "https-proxy-agent";

export interface AgentOptions {
  readonly proxy: URL | undefined;
  readonly ca: string | undefined;
  readonly handshakeTimeoutMs: number;
}

export function createAgent(url: URL, { proxy, ca, handshakeTimeoutMs }: AgentOptions): http.Agent {
  const options = { keepAlive: true, ca };
  const isSecure = url.protocol === "https:";
  if (proxy === undefined) return isSecure ? new https.Agent(options) : new http.Agent(options);

  const agent = new (isSecure ? HttpsProxyAgent : HttpProxyAgent)(proxy, options);
  const connect = agent.connect.bind(agent);
  agent.connect = async (request: never, target: never) =>
    finishHandshake(await connect(request, target), handshakeTimeoutMs);

  // The constructor's options apply to the proxy, and these to the connection inside a tunnel.
  Object.assign(agent.options, {
    ca,
    // The agent would guess this from the call stack, and never find its idle connections again.
    secureEndpoint: isSecure,
  });
  return agent;
}

/** Node fails a request whose socket has unread bytes, such as those of a handshake in progress. */
async function finishHandshake(socket: Socket, timeoutMs: number): Promise<Socket> {
  if (!(socket instanceof TLSSocket)) return socket;

  try {
    await once(socket, "secureConnect", { signal: AbortSignal.timeout(timeoutMs) });
    return socket;
  } catch (error) {
    // The request does not have the socket yet, so its own timeout cannot close it.
    socket.destroy();
    throw error;
  }
}
