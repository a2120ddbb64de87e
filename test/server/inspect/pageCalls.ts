// Calls a member as its page does, without a browser.
import { WebSocket } from "ws";
import { utf8Text } from "../../../src/base/bytes.ts";
import { asUser } from "../../../src/client/connection/authChannel.ts";
import { dialWith, type WebSocketClass } from "../../../src/client/connection/browserSocket.ts";
import type { Channel, Credentials } from "../../../src/client/connection/channel.ts";
import { SocketChannel } from "../../../src/client/connection/socketChannel.ts";
import type { Cluster } from "../../../src/cluster/cluster.ts";
import { type ActivitySample, inspectPath } from "../../../src/protocol/inspect/protocol.ts";

export function pageChannel(
  { endpoints }: Pick<Cluster, "endpoints">,
  { path = "/ui/ws", ...who }: Partial<Credentials> & { readonly path?: string } = {},
): Channel & Disposable {
  const dial = dialWith(WebSocket as unknown as WebSocketClass);
  const channel = asUser(new SocketChannel([`ws://${endpoints[0]}${path}`], dial), who);
  return Object.assign(channel, { [Symbol.dispose]: () => channel.close() });
}

/** Opens a stream of activity, which stays open. Resolves with the first sample that matches. */
export function sampleOf(
  channel: Channel,
  matches: (pulse: ActivitySample) => boolean = () => true,
): Promise<ActivitySample> {
  return new Promise((resolve, reject) => {
    function onMessage(message: Uint8Array): void {
      const pulse: ActivitySample = JSON.parse(utf8Text(message));
      if (matches(pulse)) resolve(pulse);
    }
    channel.stream(inspectPath("Activity"), { onMessage, onEnd: reject });
  });
}
