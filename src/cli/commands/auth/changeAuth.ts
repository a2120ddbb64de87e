// The request and the output that most commands for users and roles have in common.

import { callMethod, headerOf, type MethodResult } from "../../../admin/connection/callMethod.ts";
import type { Fields } from "../../../protocol/proto/message.ts";
import type { Call } from "../../command.ts";
import { headerLines } from "../../output/fieldLines.ts";

export async function callAuth(
  call: Pick<Call, "cluster">,
  method: string,
  fields?: Fields,
): Promise<MethodResult> {
  return await callMethod(await call.cluster(), `/etcdserverpb.Auth/${method}`, fields);
}

/**
 * Calls a method of the Auth service whose response has only a header, and prints `confirmation`.
 */
export async function changeAuth(
  call: Pick<Call, "cluster" | "print">,
  method: string,
  fields: Fields,
  confirmation: string,
): Promise<void> {
  const result = await callAuth(call, method, fields);
  await call.print({
    encoded: result.encoded,
    simple: () => [confirmation],
    fields: () => headerLines(headerOf(result.message)),
  });
}
