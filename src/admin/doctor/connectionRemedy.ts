// Remedies for connection errors that do not show that a member is down.

import { proxyTexts, tlsTimeoutText } from "../../net/errorText.ts";
import { proxyErrorText } from "../../net/proxyRules.ts";
import { see } from "./runbooks.ts";

const remedies: readonly (readonly [error: RegExp, remedy: string])[] = [
  [
    new RegExp(tlsTimeoutText),
    `The address accepts connections, so keep the member. Check whether a VPN or firewall on the way drops large packets (MTU), and whether the process is frozen. ${see("peerErrors")}`,
  ],
  [
    new RegExp(`${proxyErrorText}(?!.*${proxyTexts.unreachable})`),
    `The member may be running. Check --http-proxy, and the proxy's log. ${see("proxyErrors")}`,
  ],
];

export const connectionRemedy = (error = ""): string | undefined =>
  remedies.find(([pattern]) => pattern.test(error))?.[1];
