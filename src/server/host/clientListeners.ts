// Binds a member's addresses for clients: one or more, some only for gRPC or HTTP, unix sockets,
// with or without TLS.
import { isIPv4 } from "node:net";
import { defaultHttp2Limits, type Http2Limits } from "../../protocol/http2/limits.ts";
import type { AccessRules } from "../gateway/access.ts";
import type { Listener, ListenerRules } from "../listener/listener.ts";
import { makeCertificate } from "../tls/selfSigned.ts";
import type { Address } from "./address.ts";
import { type Bound, bindEvery } from "./bindEvery.ts";
import type { ClientListeners, ListenerMode } from "./control.ts";

/**
 * @returns the port of the main address.
 * @throws {BindError} for an address that cannot be used.
 */
export async function bindClientListeners(
  listener: Listener,
  listen: Address,
  door: ClientListeners = {},
): Promise<number> {
  const { more = [] } = door;
  const addresses = more.flatMap(({ at }) => ("path" in at ? [] : [at.host]));
  const tls = tlsOf([listen.host, ...addresses], door);
  const rulesOf = (secure: boolean, serves: ListenerMode["serves"]): ListenerRules => {
    if (!secure) return { serves };
    if (tls === undefined) throw new RangeError("TLS without a certificate");
    return { serves, tls };
  };
  const { secure, serves } = door.main ?? { secure: tls !== undefined, serves: "all" };
  const open: (Address & ListenerMode)[] = [];
  const bind = async (at: Address, manner: ListenerMode): Promise<Bound> => {
    // The same address may be given twice, as in http://localhost:2379,http://127.0.0.1:2379.
    if (open.some((other) => isWithin({ ...at, ...manner }, other)))
      return { ...at, close: nothing };
    const rules = rulesOf(manner.secure, manner.serves);
    const bound = await listener.listen({ ...at, reusePort: door.reusePort === true }, rules);
    open.push({ host: at.host, port: bound.port, ...manner });
    return bound;
  };
  const [main] = await bindEvery(listen, (at) => bind(at, { secure, serves }));
  for (const { at, ...manner } of more) {
    if ("path" in at) await listener.listenUnix(at, rulesOf(manner.secure, manner.serves));
    else await bindEvery(at, (one) => bind(one, manner));
  }
  return main?.port ?? listen.port;
}

/** Converts the settings of the listener to limits of the HTTP/2 server. */
export function http2LimitsOf({
  streamsMax,
  keepAlive,
}: ClientListeners = {}): Partial<Http2Limits> {
  const { streamsPerConnectionMax } = defaultHttp2Limits;
  return {
    ...(streamsMax !== undefined && {
      streamsToldMax: streamsMax,
      streamsPerConnectionMax: Math.min(streamsMax, streamsPerConnectionMax),
    }),
    ...(keepAlive && { pingAfterMs: keepAlive.afterMs, pingAnswerMsMax: keepAlive.answerMsMax }),
  };
}

const nothing = (): Promise<void> => Promise.resolve();

/** Whether `other` already accepts all connections to `address` and serves them in the same way. */
function isWithin(address: Address & ListenerMode, other: Address & ListenerMode): boolean {
  if (address.port !== other.port) return false;
  if (address.secure !== other.secure || address.serves !== other.serves) return false;
  const isAny = other.host === "::" || (other.host === "0.0.0.0" && isIPv4(address.host));
  return isAny || address.host === other.host;
}

export function accessOf({
  cors = ["*"],
  hostWhitelist = ["*"],
}: ClientListeners = {}): AccessRules {
  return { cors, hostWhitelist };
}

function tlsOf(hosts: readonly string[], { tls }: ClientListeners): ListenerRules["tls"] {
  if (tls === undefined || !("auto" in tls) || tls.own !== undefined) return tls;
  const names = new Set([...hosts, "localhost", "127.0.0.1", "::1"]);
  return { ...tls, own: makeCertificate([...names], Date.now(), tls.validYears) };
}
