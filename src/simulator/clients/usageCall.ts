// Requests a usage report from a member's handler, and checks it and the member's other counts.

import { usageStream } from "../../api/usage.ts";
import { utf8Bytes } from "../../base/bytes.ts";
import type { MemberService, StateReader } from "../../member/service.ts";
import { usageDefaults, usagePath } from "../../protocol/usage/report.ts";
import type { Store } from "../../state/mvcc/store.ts";
import type { History } from "../checkers/history.ts";
import { checkPageCounts } from "../checkers/pageCounts.ts";
import { checkUsage, type ScanResult } from "../checkers/usage.ts";
import { check } from "../checkers/violation.ts";
import { override } from "../doubles.ts";
import { readStep } from "../features.ts";
import type { SimMember } from "../simMember.ts";
import type { World } from "../world.ts";
import { callStreamHandler, isUnavailable } from "./handlerCall.ts";

const name = "maintenance";
const usageBounds = { ...readStep, batchRows: 16 };
const cancelUsMax = 50_000;

interface UsageCallParts {
  readonly member: SimMember;
  readonly service: MemberService;
  readonly history: History;
  readonly onEnd: () => void;
}

export function requestUsage({ random, sites, config }: World, parts: UsageCallParts): void {
  const { member, history } = parts;
  const serializable = random.oneIn(2);
  const revisionMin = serializable ? parts.service.state.revision : history.latest;
  let compacted = 0;
  let isOpen = true;
  const service = withSmallScanSteps(parts.service, (store) => {
    compacted = store.compactedRevision;
  });

  const cancel = callStreamHandler(service, {
    path: usagePath,
    handler: (call) => usageStream(service, call),
    message: utf8Bytes(JSON.stringify({ ...usageDefaults, prefix: "", serializable })),
    address: "maintenance client",
    onEnd: (error, response) => {
      isOpen = false;
      parts.onEnd();
      if (error !== undefined) {
        check(isUnavailable(error), name, () => `m${member.id} fails to scan: ${error}`);
        return;
      }

      const result: ScanResult = { ...JSON.parse(Buffer.from(response).toString()), compacted };
      check(
        result.revision >= revisionMin,
        name,
        () => `m${member.id} scans revision ${result.revision}, requested at ${revisionMin}`,
      );
      checkUsage(result, history);
      if (member.applier !== undefined) checkPageCounts(member.applier.store, history);

      sites.count("usage.verified");
      if (member.applier?.store.compactedRevision !== compacted) {
        sites.count("usage.overtakenByCompaction");
      }
    },
  });

  if (!random.oneIn(config.features.cancelledCalls)) return;
  member.later(random.integer(cancelUsMax), () => {
    if (!isOpen) return;
    sites.count("usage.cancelled");
    cancel();
    parts.onEnd();
  });
}

/** @param onScan is called when a scan starts, and when it restarts after a snapshot. */
function withSmallScanSteps(service: MemberService, onScan: (store: Store) => void): MemberService {
  // A task restarts if it is given another object as its store.
  const views = new Map<Store, Store>();
  const wrapStore = (store: Store): Store => {
    const usage: Store["read"]["usage"] = (request) => {
      onScan(store);
      return store.read.usage(request, usageBounds);
    };
    const view = views.get(store) ?? override(store, { read: override(store.read, { usage }) });
    views.set(store, view);
    return view;
  };

  const step: StateReader["step"] = (read) =>
    service.state.step(
      override(read, { step: (store, size) => read.step(wrapStore(store), size) }),
    );
  return override(service, {
    rejectsClients: false,
    get state() {
      return override(service.state, { step });
    },
  });
}
