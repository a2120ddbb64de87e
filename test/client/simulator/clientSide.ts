// The transport of a simulated connection, with what each platform can tell about its progress.
import type { Transport, TransportListener } from "../../../src/client/connection/transport.ts";
import { whenClosed } from "../../../src/client/connection/transport.ts";
import type { Receiver, SimSocket } from "./network.ts";
import type { VirtualTime } from "./virtualTime.ts";

/** A browser reports only complete messages. Commands and the gateway use gRPC. */
export type Platform = "node" | "browser" | "grpc";

interface Attempt {
  readonly time: VirtualTime;
  readonly owner: string;
  readonly platform: Platform;
  readonly timeoutMs: number;
}

export function connectOver(
  socket: SimSocket,
  listener: TransportListener,
  attempt: Attempt,
): void {
  const { time, owner, platform, timeoutMs } = attempt;
  const timer = time.after(timeoutMs, () => listener.onClose("the handshake timed out"));

  socket.on("data", ({ atClient, isGreeting }) => {
    if (listener.signal.aborted) return;
    if (isGreeting) {
      timer.run = undefined;
      listener.onOpen(createTransport(socket, platform));
    }
    if (atClient !== undefined || platform === "grpc") listener.onActivity();
    atClient?.(listener);
  });
  socket.on("end", () => listener.onClose("the server closed the connection"));
  socket.on("close", () => listener.onClose("the connection was lost"));
  whenClosed(listener, () => socket.destroy());

  const greeting = { owner, isWebSocket: platform !== "grpc" };
  socket.write({ bytes: 100, atMember: (member) => member.onGreeting(greeting) });
  socket.resume();
}

function createTransport(socket: SimSocket, platform: Platform): Transport {
  const paths: string[] = [];
  const ignore = (): void => {};
  const send = (atMember: (member: Receiver) => void, bytes = 0): void =>
    socket.write({ bytes: 20 + bytes, atMember });

  const transport = {
    callsMax: 2_000,
    cancelCount: 0,
    isGrpc: platform === "grpc",
    hidesProgress: platform === "browser",
    define: (method, path) => {
      paths[method] = path;
    },
    header: (name, value) => send((member) => member.onHeader(name, value)),
    call: (head, message) => {
      const path = paths[head.method] ?? "";
      const kept = Uint8Array.prototype.slice.call(message);
      send((member) => member.onCall(head, path, kept), message.length);
    },
    cancel: (id) => {
      transport.cancelCount++;
      send((member) => member.onCancel(id));
    },
    open: (head) => send((member) => member.onOpen(head, paths[head.method] ?? "")),
    message: (id, message) => {
      const kept = Uint8Array.from(message);
      send((member) => member.onMessage(id, kept));
    },
    progress: () => (platform === "browser" ? 0 : socket.bytesRead),
    end: ignore,
    credit: ignore,
    flush: ignore,
    hold: ignore,
  } satisfies Transport as Transport & { cancelCount: number };
  return transport;
}
