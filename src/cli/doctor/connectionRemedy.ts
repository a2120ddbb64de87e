// Remedies for connection errors that do not show that a member is down.

const remedies: readonly (readonly [error: RegExp, remedy: string])[] = [
  [
    /^(?!.*(through the proxy|the tunnel to)).*TLS handshake timed out/s,
    "Its host accepts connections, so keep the member. Check whether its process is frozen, and whether a VPN or firewall on the way drops large packets (MTU).",
  ],
  [
    /through the proxy/,
    "The member may be running. Check the proxy and its log, and then the member.",
  ],
  [
    /is ignored without --http-proxy|no proxy is used/,
    "The member may be running. If this host reaches it only through a proxy, pass --http-proxy. Otherwise start the member and check its log.",
  ],
];

export const connectionRemedy = (error = ""): string | undefined =>
  remedies.find(([pattern]) => pattern.test(error))?.[1];
