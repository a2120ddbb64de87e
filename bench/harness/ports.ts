// Finds free TCP ports for servers that start, or restart, later.
import { randomInt } from "node:crypto";
import { createSocket } from "node:dgram";
import { once } from "node:events";
import { createServer } from "node:net";

/** These ports are below the ephemeral range, where an outgoing connection could take them. */
const portMin = 23_000;
const portMax = 32_000;
const attemptsMax = 100;

export async function freePorts(count: number): Promise<readonly number[]> {
  return await Promise.all(Array.from({ length: count }, reservePort));
}

/** The UDP port with the same number stays bound, so that no other caller or process chooses it. */
async function reservePort(): Promise<number> {
  for (let attempt = 1; ; attempt++) {
    const port = randomInt(portMin, portMax);
    const reservation = createSocket("udp4");

    try {
      await once(reservation.bind(port, "127.0.0.1"), "listening");
      const probe = createServer().listen(port, "127.0.0.1");
      await once(probe, "listening");
      await once(probe.close(), "close");

      reservation.unref();
      return port;
    } catch (error) {
      reservation.close();
      if (attempt === attemptsMax) throw error;
    }
  }
}
