// A credentials directory lists every voter, even those behind NAT that this host cannot reach.
import { errorMessage } from "../../src/base/builtins.ts";
import { type Access, GrpcConnection } from "../load/grpcConnection.ts";
import { wrap } from "../report/table.ts";

/**
 * Warns about each endpoint that accepts no connection.
 * @throws if none accepts one.
 */
export async function findReachable(
  endpoints: readonly string[],
  access: Access,
): Promise<readonly string[]> {
  const attempts = await Promise.allSettled(
    endpoints.map(async (endpoint) => (await GrpcConnection.open(endpoint, access)).close()),
  );
  const failures = attempts.flatMap((attempt) =>
    attempt.status === "rejected" ? errorMessage(attempt.reason) : [],
  );
  if (failures.length === endpoints.length) throw new Error(failures.join("\n"));

  for (const failure of failures) {
    console.error(wrap(`Warning: skipping the unreachable endpoint ${failure}`).join("\n"));
  }
  return endpoints.filter((_, index) => attempts[index]?.status === "fulfilled");
}
