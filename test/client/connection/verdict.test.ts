// The table that says what a response means for its member.
import assert from "node:assert/strict";
import { test } from "node:test";
import {
  errCannotServe,
  errLearnerRejects,
  errLearnerRejectsSince36,
  errNoLeader,
  errNoSpace,
  errPermissionDenied,
  errTimeout,
  errTooManyRequests,
  errUnknownService,
  StatusCode,
} from "../../../src/base/errors.ts";
import { deadlineExceeded } from "../../../src/client/callError.ts";
import { proxyFailure } from "../../../src/client/connection/proxyErrors.ts";
import {
  classify,
  type RequestKind,
  type Verdict,
} from "../../../src/client/connection/verdict.ts";
import type { Failure } from "../../../src/protocol/batch/callBatch.ts";

const rows: readonly [RequestKind, Failure | undefined, Verdict][] = [
  ["local", undefined, "unknown"],
  ["local", errUnknownService, "unknown"],
  ["local", errNoLeader, "rejects"],
  ["local", proxyFailure(404), "unknown"],
  ["local", proxyFailure(502), "rejects"],
  ["keyRead", undefined, "serves"],
  ["keyRead", errPermissionDenied, "serves"],
  ["keyRead", errCannotServe, "rejects"],
  ["keyRead", errTimeout, "unknown"],
  ["keyRead", deadlineExceeded(), "unknown"],
  ["quorumRead", undefined, "serves"],
  ["quorumRead", errPermissionDenied, "unknown"],
  ["quorumRead", errLearnerRejects, "rejects"],
  ["quorumRead", errLearnerRejectsSince36, "rejects"],
  ["quorumRead", errTooManyRequests, "unknown"],
  ["other", errNoSpace, "unknown"],
];

for (const [request, failure, verdict] of rows) {
  const outcome = failure ? `code ${failure.code}, "${failure.message}"` : "success";

  test(`${request} with ${outcome}: ${verdict}`, () => {
    assert.equal(classify({ request, failure }).verdict, verdict);
  });
}

test("no status of a proxy means that its member serves", () => {
  for (let status = 200; status < 600; status++) {
    for (const request of ["keyRead", "quorumRead"] as const) {
      assert.equal(classify({ request, failure: proxyFailure(status) }).verdict, "rejects");
    }
  }
});

test("a proxy's error is not recognized by its text", () => {
  const failure = { code: StatusCode.permissionDenied, message: proxyFailure(403).message };

  assert.equal(classify({ request: "keyRead", failure }).cause, "denied");
});
