// Limits the bytes that the kernel accepts for a socket before it can send them. By default, Linux
// takes up to 4 MiB for a client that does not read, and cgroup v2 charges them to the container.
// Data in flight is not limited, so distant clients keep their throughput.
import type { Socket } from "node:net";
import type * as Koffi from "koffi";
import { loadPackage } from "../base/loadPackage.ts";
import { uninterrupted } from "../base/threadGate.ts";
import { descriptorOf } from "./directIo.ts";

/** The default maximum of net.ipv4.tcp_wmem. */
export const kernelUnsentBytesMax = 4 << 20;
/** IPPROTO_TCP and TCP_NOTSENT_LOWAT. */
const tcpLevel = 6;
const unsentBytesOption = 25;

let setOption: ((...values: unknown[]) => unknown) | Error | undefined;

/**
 * Node has no API for this option, so the first call loads a package that calls C functions. It
 * does nothing on other systems than Linux.
 * @returns the reason if the optional package `koffi` cannot be used.
 */
export function limitUnsentBytes(socket: Socket, bytes: number): Error | undefined {
  const descriptor = descriptorOf(socket);
  if (process.platform !== "linux" || descriptor < 0) return undefined;
  return uninterrupted(() => setLimit(descriptor, bytes));
}

function setLimit(descriptor: number, bytes: number): Error | undefined {
  try {
    setOption ??= loadPackage<typeof Koffi>("koffi")
      .load(null)
      .func("int setsockopt(int, int, int, const void *, unsigned int)");
  } catch (error) {
    setOption = new Error(`${error}`.split("\n", 1)[0]);
  }
  if (typeof setOption !== "function") return setOption;

  // This fails for a unix socket, whose buffer is small.
  setOption(descriptor, tcpLevel, unsentBytesOption, Int32Array.of(bytes), 4);
  return undefined;
}
