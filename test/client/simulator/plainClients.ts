// Clients of the gateway that have no failover of their own.
import { emptyBytes } from "../../../src/base/bytes.ts";
import { StatusCode } from "../../../src/base/errors.ts";
import type { TransportListener } from "../../../src/client/connection/transport.ts";
import type { Receiver } from "./network.ts";
import { Link, type SimSocket } from "./network.ts";
import type { World } from "./world.ts";

const revokePath = "/etcdserverpb.Lease/LeaseRevoke";
/** A short request waits this long for the first byte, and then resets its connection. */
const patienceMs = 500;

function connect(world: World, owner: string): SimSocket {
  const socket = world.routes.connectToGateway(new Link());
  const greet = (member: Receiver): void =>
    member.onGreeting({ owner, connection: socket, isWebSocket: false });
  socket.write({ bytes: 100, atMember: greet });
  socket.resume();
  return socket;
}

/** Makes each request on a new connection, as health checks and scripts do. */
export function startShortRequests(
  world: World,
  report: (outcome: "served" | "rejected" | "unanswered") => void,
): void {
  const { time } = world;
  const random = world.createRandom();
  const meter = world.createMeter(["client plain"], "short requests");

  time.every(600, () => {
    const socket = connect(world, "script");
    // Some clients leave without waiting, which says nothing about the member.
    if (random.oneIn(5)) {
      time.after(1 + random.integer(4), () => socket.resetAndDestroy());
      return;
    }

    let outcome: Parameters<typeof report>[0] = "unanswered";
    socket.write({
      bytes: 100,
      atMember: (side) => {
        const { member } = side;
        member.cluster.listener.onRequest?.(side);
        outcome = member.serves && member.cluster === world.routes.cluster ? "served" : "rejected";
      },
    });
    time.after(patienceMs, () => {
      socket.resetAndDestroy();
      if (outcome === "served") meter.onSuccess();
      else meter.onFailure();
      report(outcome);
    });
  });
}

/** Like etcd's clients, it keeps writing on one connection until that is closed. */
export function startStockClient(world: World, onSuccess: () => void): void {
  let socket: SimSocket | undefined;
  let id = 0;
  const meter = world.createMeter(["client plain"], "one connection");
  const listener = {
    onFailure: (_id, { code }) => {
      // The revocation of a lease that does not exist has passed through the log.
      if (code === StatusCode.notFound) {
        meter.onSuccess();
        onSuccess();
      } else {
        meter.onFailure();
      }
    },
  } as TransportListener;

  world.time.every(100, () => {
    if (socket === undefined || socket.destroyed || socket.readableEnded) {
      meter.onDial();
      socket = connect(world, "stock").on("data", ({ atClient }) => atClient?.(listener));
    }

    id++;
    const head = { id, method: 0, timeoutMs: 0 };
    socket.write({ bytes: 100, atMember: (member) => member.onCall(head, revokePath, emptyBytes) });
  });
}
