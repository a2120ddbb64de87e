// Asks a peer for the list of members, for a member that is about to join or to be forced.

import { supportedLevel } from "../../base/features.ts";
import { requestTimeoutText } from "../../net/errorText.ts";
import { httpRequest } from "../../net/httpRequest.ts";
import { innerUrl, tunnelTo } from "../../net/tunnelUrl.ts";
import { parseUnixUrl } from "../../net/unixSocket.ts";
import type { PeerTls } from "../tls/peerTls.ts";
import { describeErrorResponse, levelHeader, membersPath, protocolHeader } from "./handshake.ts";
import { formatVersions, ownVersions } from "./protocolVersion.ts";

/** The time limit for each peer's response. */
const responseMsMax = 5_000;
/** The maximum length of a response, in characters. */
const responseLengthMax = 1 << 20;

/** @returns the peer's JSON; rejects if there is no valid response. */
export function fetchMembers(
  peerUrl: string,
  tls: PeerTls | undefined,
  timeoutMs = responseMsMax,
): Promise<string> {
  const unix = parseUnixUrl(peerUrl);
  const baseUrl = unix?.origin ?? innerUrl(peerUrl).replace(/^ws/, "http").replace(/\/$/, "");
  const url = `${baseUrl}${membersPath}`;
  const signal = AbortSignal.timeout(timeoutMs);
  let timeoutMessage = requestTimeoutText;

  return new Promise((resolve, reject) => {
    const request = httpRequest(new URL(url), {
      socketPath: unix?.path,
      tunnel: tunnelTo("peer", peerUrl),
      tls: tls?.callOptions(),
      signal,
      onStep: (message) => {
        timeoutMessage = message;
      },
      headers: {
        [protocolHeader]: formatVersions(ownVersions),
        [levelHeader]: `${supportedLevel}`,
      },
    });

    request.on("response", (response) => {
      let text = "";
      response.setEncoding("utf8");
      response.on("error", reject);
      response.on("data", (part: string) => {
        text += part;
        if (text.length > responseLengthMax) {
          request.destroy(new Error(`the response exceeds ${responseLengthMax} characters`));
        }
      });
      response.on("end", () => {
        if (response.statusCode === 200) resolve(text);
        else reject(new Error(describeErrorResponse(response)));
      });
    });

    request
      .on("error", (error) => reject(signal.aborted ? new Error(timeoutMessage) : error))
      .end();
  });
}
