// A client of three fake members, with a virtual clock.
import type { TestContext } from "node:test";
import type { CallError } from "../../../src/client/callError.ts";
import type { CallOptions } from "../../../src/client/connection/channel.ts";
import {
  type RoutingOptions,
  SocketChannel,
} from "../../../src/client/connection/socketChannel.ts";
import { bytes, put, text, watchPath } from "../fakeMember.ts";
import { BalancedMember, FakeBalancer, useVirtualTime } from "./fakeBalancer.ts";

interface Setup {
  readonly announcesLeader?: boolean;
  readonly routing?: RoutingOptions;
  /** The members that the connections reach, in rotation. */
  readonly order?: readonly ("a" | "b" | "c")[];
  /** Gives the client the address of each member instead. */
  readonly hasAllEndpoints?: boolean;
  /** Changes members before the client connects. */
  readonly changes?: Partial<Record<"all" | "a" | "b" | "c", Partial<BalancedMember>>>;
}

export async function start(t: TestContext, setup: Setup = {}) {
  const { announcesLeader = true, routing, order = ["a", "b", "c"] } = setup;
  const pass = useVirtualTime(t);
  const members = {
    a: new BalancedMember("a"),
    b: new BalancedMember("b"),
    c: new BalancedMember("c"),
  };
  for (const name of ["a", "b", "c"] as const) {
    Object.assign(members[name], { announcesLeader }, setup.changes?.all, setup.changes?.[name]);
  }

  const balancer = new FakeBalancer(order.map((name) => members[name]));
  const urls = setup.hasAllEndpoints ? order : ["balancer"];
  const channel = new SocketChannel(urls, balancer.dial, {}, routing);
  t.after(() => channel.close());
  await pass(0);

  /** Starts a call. Its outcome is "pending", the member's name, or the error. */
  const call = (request: string, path = put, options: CallOptions = {}) => {
    const result: { outcome: string | CallError } = { outcome: "pending" };
    channel.unary(path, bytes(request), options).then(
      (response) => {
        result.outcome = text(response);
      },
      (error: CallError) => {
        result.outcome = error;
      },
    );
    return result;
  };

  /** Writes every 100 ms. @returns the outcome of the last write. */
  const writeFor = async (durationMs: number): Promise<string> => {
    let last = call("write");
    for (let ms = 0; ms < durationMs; ms += 100) {
      last = call("write");
      await pass(100);
    }
    return typeof last.outcome === "string" ? last.outcome : last.outcome.message;
  };

  const open = (followsLeader: boolean) => {
    const stream = { isEnded: false };
    const onEnd = (): void => {
      stream.isEnded = true;
    };
    channel.stream(watchPath, { onMessage: () => {}, onEnd }, { followsLeader });
    return stream;
  };

  return { ...members, channel, balancer, pass, call, writeFor, open };
}
