// Lets a run replace a member's components, for example with defective ones.
import type { MemberId } from "../base/brand.ts";
import type { PeerLink } from "../member/peer/link.ts";
import type { MemberService } from "../member/service.ts";
import type { Engine } from "../storage/engine.ts";
import type { RaftLog } from "../storage/wal/log.ts";

/** Each function wraps the real component. */
export interface Doubles {
  readonly log?: (log: RaftLog, later: Later) => RaftLog;
  readonly engine?: (engine: Engine) => Engine;
  readonly link?: (link: PeerLink, from: MemberId) => PeerLink;
  readonly service?: (member: MemberService) => MemberService;
}

type Later = (delayUs: number, run: () => void) => void;

/** A view of `target` in which some methods are replaced. */
export function override<T extends object>(target: T, methods: Partial<T>): T {
  return new Proxy(target, {
    get(_, key) {
      const value = Reflect.get(methods, key) ?? Reflect.get(target, key);
      // Private fields are accessible only through the target itself.
      return typeof value === "function" ? value.bind(target) : value;
    },
  });
}
