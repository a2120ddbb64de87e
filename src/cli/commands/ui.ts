// The command ui: serves the dashboard on loopback, with this command's endpoints and credentials.
import { once } from "node:events";
import { badArguments, Failure } from "../../admin/failure.ts";
import { utf8Bytes } from "../../base/bytes.ts";
import { EtcdError, errNoLeader } from "../../base/errors.ts";
import { inspectPath } from "../../protocol/inspect/protocol.ts";
import { command } from "../command.ts";
import { DashboardServer } from "../dashboard/dashboardServer.ts";
import { forwardedMethods } from "../dashboard/forwardedMethods.ts";
import { MemberLocator } from "../dashboard/memberLocator.ts";
import type { FlagTable } from "../flags/clientSyntax.ts";

const uiFlags = {
  port: { kind: "integer", help: "port on 127.0.0.1 (0: any free port)" },
  write: { kind: "bool", help: "allow changing keys and leases" },
} as const satisfies FlagTable;

export const ui = command(uiFlags, async ({ flags: { port, write }, words, io, ...call }) => {
  if (words.length > 0) {
    throw badArguments(`ui takes no arguments, got "${words[0]}"; use --endpoints`);
  }
  if (port < 0 || port > 65_535) throw badArguments(`--port must be 0 to 65535, got ${port}`);

  using locator = new MemberLocator(await call.cluster());
  using server = new DashboardServer((id) => forwardedMethods(locator, { id, mayWrite: write }));
  await checkCredentials(locator);
  const url = await server.listen(port).catch((cause: Error) => {
    throw new Failure(`cannot use --port ${port}: ${cause.message}`, undefined, { cause });
  });

  const interrupted = io.interrupted();
  io.writeError(
    `Anyone with this URL can ${write ? "read and write" : "read"} with your credentials. Ctrl-C stops.`,
  );
  io.write(`${url}\n`);
  if (!interrupted.aborted) await once(interrupted, "abort");
});

/** Reports a wrong address or user in the terminal, where the user can correct it. */
async function checkCredentials(locator: MemberLocator): Promise<void> {
  const { connection } = await locator.locate(undefined);
  await connection.call(inspectPath("Watchers"), utf8Bytes("{}")).catch((error) => {
    // A member under repair rejects queries, but has accepted the user.
    if (!(error instanceof EtcdError && error.message === errNoLeader.message)) throw error;
  });
}
