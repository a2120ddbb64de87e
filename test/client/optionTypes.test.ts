// The type check fails here if an optional option rejects `undefined` under
// `exactOptionalPropertyTypes`. The test makes sure that no exported type is left out.
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import type * as api from "../../src/client.ts";
import { projectRoot } from "../support/paths.ts";

type IsStrict<Option> =
  Record<never, never> extends Option
    ? Record<keyof Option, undefined> extends Option
      ? false
      : true
    : false;

/** The names of the optional properties that reject `undefined`. */
type StrictNames<Options> = {
  [Name in keyof Options]-?: IsStrict<Pick<Options, Name>> extends true ? Name : never;
}[keyof Options];

type Exceptions<Names> = [Names] extends [never]
  ? []
  : [Record<"except", Record<Names & string, true>>];

function acceptsUndefined<Options>(..._exceptions: Exceptions<StrictNames<Options>>): void {}

// @ts-expect-error: the check must notice such a property.
acceptsUndefined<{ readonly dryRun?: boolean }>();

acceptsUndefined<api.QuotaLimits>();
acceptsUndefined<NonNullable<api.ConnectOptions["limits"]>>();

/** A condition such as `lock?.held` must not be omitted silently. */
const exceptIf = { except: { if: true } } as const;

const checked = {
  CallOptions: acceptsUndefined<api.CallOptions>(),
  ClientOptions: acceptsUndefined<api.ClientOptions>(),
  ConnectOptions: acceptsUndefined<api.ConnectOptions>(),
  DelayOptions: acceptsUndefined<api.DelayOptions>(),
  DeleteOptions: acceptsUndefined<api.DeleteOptions>(),
  FollowOptions: acceptsUndefined<api.FollowOptions>(),
  HelperOptions: acceptsUndefined<api.HelperOptions>(),
  HistoryOptions: acceptsUndefined<api.HistoryOptions>(),
  IncrementOptions: acceptsUndefined<api.IncrementOptions>(),
  JobListOptions: acceptsUndefined<api.JobListOptions>(),
  LeadOptions: acceptsUndefined<api.LeadOptions>(),
  LeaseOptions: acceptsUndefined<api.LeaseOptions>(),
  LockOptions: acceptsUndefined<api.LockOptions>(),
  ModifyOptions: acceptsUndefined<api.ModifyOptions>(exceptIf),
  PageOptions: acceptsUndefined<api.PageOptions>(),
  PutOptions: acceptsUndefined<api.PutOptions>(),
  RangeOptions: acceptsUndefined<api.RangeOptions>(),
  RegisterOptions: acceptsUndefined<api.RegisterOptions>(),
  RevertOneRevisionOptions: acceptsUndefined<api.RevertOneRevisionOptions>(),
  RevertOptions: acceptsUndefined<api.RevertOptions>(),
  RevertToTimeOptions: acceptsUndefined<api.RevertToTimeOptions>(),
  ScanOptions: acceptsUndefined<api.ScanOptions>(),
  TakeOptions: acceptsUndefined<api.TakeOptions>(),
  TimeOptions: acceptsUndefined<api.TimeOptions>(),
  TlsFileOptions: acceptsUndefined<api.TlsFileOptions>(),
  TlsOptions: acceptsUndefined<api.TlsOptions>(),
  TransactionOptions: acceptsUndefined<api.TransactionOptions>(exceptIf),
  UsageOptions: acceptsUndefined<api.UsageOptions>(),
  ViewOptions: acceptsUndefined<api.ViewOptions<string>>(),
  WaitOptions: acceptsUndefined<api.WaitOptions>(),
  WatchOptions: acceptsUndefined<api.WatchOptions>(),
  WorkOptions: acceptsUndefined<api.WorkOptions>(),
  WriteOptions: acceptsUndefined<api.WriteOptions>(),
};

test("the check for undefined covers every exported type of options", () => {
  const exported = ["src/client.ts", "src/client/publicApi.ts"].flatMap((path) => {
    const source = readFileSync(join(projectRoot, path), "utf8");
    return source.match(/\b[A-Z]\w*Options\b/g) ?? [];
  });

  assert.deepEqual(Object.keys(checked).sort(), exported.sort());
});
