// Inspect.Usage: reports the stored bytes by prefix, for the keys that the caller may read.

import { fromLatin1, utf8Bytes } from "../base/bytes.ts";
import { clip, withPrefix } from "../base/collections/intervals.ts";
import {
  EtcdError,
  errLearnerRejectsSince36,
  errPermissionDenied,
  StatusCode,
} from "../base/errors.ts";
import type { MemberService } from "../member/service.ts";
import {
  type UsageReport,
  type UsageRequest,
  usageRequestProblem,
} from "../protocol/usage/report.ts";
import { defaultReadBounds, shortenStep } from "../state/read/readBounds.ts";
import { ReadTask } from "../state/read/readTask.ts";
import type { StreamCall, StreamHandler } from "./call.ts";
import { readableQuotas } from "./config.ts";
import { JsonRequest } from "./jsonRequest.ts";
import type { ReadDriver, ReadSteps } from "./reads/readDriver.ts";
import { streamRead } from "./reads/streamRead.ts";

export const usageStream = (member: MemberService, call: StreamCall): StreamHandler =>
  streamRead(member, call, reportUsage, errInvalid("the request is missing"));

function* reportUsage(read: ReadDriver<StreamCall>, message: Uint8Array): ReadSteps {
  const { member, call } = read;
  const rejection = member.access.existingUser();
  if (rejection !== undefined) throw rejection;
  const request = decodeRequest(message);
  if (!request.serializable && member.rejectsClients) throw errLearnerRejectsSince36;

  read.isScan = true;
  yield request.serializable ? "queue" : "quorum";

  const task = scanTask(member, request);
  try {
    let report = member.state.step(task);
    while (report === undefined) {
      yield "step";
      report = member.state.step(task);
    }

    call.write(utf8Bytes(JSON.stringify(report)));
    call.end();
  } finally {
    task.end();
  }
}

const errInvalid = (reason: string): EtcdError =>
  new EtcdError(StatusCode.invalidArgument, `invalid request: ${reason}`);

function decodeRequest(message: Uint8Array): UsageRequest {
  const json = new JsonRequest(message);
  const request = {
    prefix: json.latin1("prefix"),
    separator: json.latin1("separator"),
    depth: json.natural("depth"),
    limit: json.natural("limit"),
    serializable: json.flag("serializable"),
  };

  const problem = usageRequestProblem(request);
  if (problem !== undefined) throw errInvalid(problem);
  return request;
}

/** @throws {EtcdError} if the caller may read no key with the prefix. */
function scanTask(member: MemberService, request: UsageRequest): ReadTask<UsageReport> {
  // No key is empty, and a permission for all keys starts at a zero byte.
  const whole = { ...withPrefix(request.prefix), from: request.prefix || "\0" };
  const readable = clip(member.access.readable(), whole);
  if (readable.length === 0) throw errPermissionDenied;

  const guard = member.access.guard();
  const isPartial = guard(whole) !== undefined;
  const ranges = readable.map(({ from, to }) => ({
    from: fromLatin1(from),
    to: to === undefined ? undefined : fromLatin1(to),
  }));

  let checked = { revision: member.auth.revision, isEnabled: member.auth.isEnabled };
  return new ReadTask(
    function* (store) {
      const bounds = { ...shortenStep(defaultReadBounds.step), batchRows: member.limits.scanRows };
      const lists = yield* store.read.usage(request, bounds).run(ranges);
      const quotas = readableQuotas(member).filter(
        ({ prefix }) => prefix.startsWith(request.prefix) || request.prefix.startsWith(prefix),
      );
      return { ...lists, hasHistory: true, isPartial, ...(quotas.length > 0 && { quotas }) };
    },
    // A user may have many ranges, so they are checked again only after a change of permissions.
    () => {
      const { revision, isEnabled } = member.auth;
      if (revision === checked.revision && isEnabled === checked.isEnabled) return undefined;
      checked = { revision, isEnabled };
      return readable.map(guard).find((error) => error !== undefined);
    },
  );
}
