// The commands endpoint health, status and hashkv, which call each member separately.

import { alarmName, callMethod, headerOf } from "../../admin/connection/callMethod.ts";
import type { ClusterConnection } from "../../admin/connection/clusterConnection.ts";
import { ExitCode, Failure } from "../../admin/failure.ts";
import { EtcdError, errPermissionDenied, errUserEmpty } from "../../base/errors.ts";
import { durationText } from "../../base/time/duration.ts";
import type { Tool } from "../../commandLine/clientLine.ts";
import type { Fields } from "../../protocol/proto/message.ts";
import { command } from "../command.ts";
import {
  clusterFlag,
  listCheckedEndpoints,
  listMemberEndpoints,
  toMemberError,
} from "../connection/eachEndpoint.ts";
import type { FlagTable } from "../flags/clientSyntax.ts";
import { fieldLine, headerLines } from "../output/fieldLines.ts";
import { type EndpointResult, statusReport } from "../output/statusReport.ts";
import { hasColumnsOf37 } from "../output/toolVersion.ts";

interface Health {
  readonly endpoint: string;
  /** A duration as formatted by Go. */
  readonly took: string;
  /** The error message, or "" if the member is healthy. */
  readonly error: string;
}

export const health = command(clusterFlag, async ({ flags, io, ...call }) => {
  const cluster = await call.cluster();
  const endpoints = await listCheckedEndpoints(cluster, flags);
  // The results are listed in the order in which the members respond.
  const found: Health[] = [];
  await Promise.all(
    endpoints.map(async (endpoint) => {
      found.push(await checkHealth(cluster, endpoint, call.tool === "quorlet"));
    }),
  );

  for (const { endpoint, error } of found) {
    if (error === "" || call.globals()["write-out"] !== "simple") continue;
    io.writeError(`${endpoint} is unhealthy: failed to commit proposal: ${error}`);
  }
  await call.print({
    simple: () =>
      found
        .filter(({ error }) => error === "")
        .map(
          ({ endpoint, took }) =>
            `${endpoint} is healthy: successfully committed proposal: took = ${took}`,
        ),
    table: () => ({
      head: ["endpoint", "health", "took", "error"],
      rows: found.map(({ endpoint, took, error }) => [endpoint, `${error === ""}`, took, error]),
    }),
    fields: () =>
      found.flatMap(({ endpoint, took, error }) => [
        fieldLine("Endpoint", endpoint),
        fieldLine("Health", error === ""),
        `"Took" : ${took}`,
        `"Error" : ${error}`,
        "",
      ]),
    json: () =>
      found.map(({ endpoint, took, error }) => ({
        endpoint,
        health: error === "",
        took,
        error: error || undefined,
      })),
  });

  if (found.some(({ error }) => error !== "")) throw new Failure("unhealthy cluster");
});

/**
 * Makes a linearizable read, which needs a quorum. A rejection for missing permission also proves
 * the quorum.
 *
 * @param allowsAnonymous whether /health decides if the read requires a user and none was given.
 */
async function checkHealth(
  all: ClusterConnection,
  endpoint: string,
  allowsAnonymous: boolean,
): Promise<Health> {
  using member = all.at(endpoint);
  const startMs = performance.now();
  const took = (): string => durationText(performance.now() - startMs);

  try {
    await callMethod(member, "/etcdserverpb.KV/Range", { key: "health" }).catch(
      (error: unknown) => {
        if (!(error instanceof EtcdError) || error.message !== errPermissionDenied.message) {
          throw error;
        }
      },
    );
    const tookText = took();

    const { message } = await callMethod(member, "/etcdserverpb.Maintenance/Alarm");
    const alarms = message.parts("alarms").map((alarm) => `${alarmName(alarm)} `);
    const error = alarms.length === 0 ? "" : `Active Alarm(s): ${alarms.join("")}`;
    return { endpoint, took: tookText, error };
  } catch (error) {
    if (!(error instanceof EtcdError || error instanceof Failure)) throw error;
    if (allowsAnonymous && error.message === errUserEmpty.message) {
      const page = await member.page("/health");
      return { endpoint, took: took(), error: page ? "" : `${error.message}, and /health failed` };
    }
    return { endpoint, took: took(), error: error.message };
  }
}

/**
 * Scripts for etcdctl also use the exit codes of status and hashkv to check the advertised URLs.
 */
const selectListing = (tool: Tool): typeof listMemberEndpoints =>
  tool === "quorlet" ? listMemberEndpoints : listCheckedEndpoints;

export const status = command(clusterFlag, async ({ flags, io, ...call }) => {
  const isVersion37 = hasColumnsOf37(io);
  const cluster = await call.cluster();
  const path = "/etcdserverpb.Maintenance/Status";
  const endpoints = await selectListing(call.tool)(cluster, flags);
  const { found, failures } = await callEach(cluster, endpoints, path);
  for (const { endpoint, error } of failures) {
    io.writeError(`Failed to get the status of endpoint ${endpoint} (${error.message})`);
  }

  await call.print(statusReport(found, isVersion37));
  if (failures.length > 0) throw new Failure("", ExitCode.error);
});

const hashFlags = {
  ...clusterFlag,
  rev: { kind: "integer", help: "hash the history up to this revision (0: the latest)" },
} as const satisfies FlagTable;

export const hashKv = command(hashFlags, async ({ flags, io, ...call }) => {
  const isVersion37 = hasColumnsOf37(io);
  const cluster = await call.cluster();
  const path = "/etcdserverpb.Maintenance/HashKV";
  const endpoints = await selectListing(call.tool)(cluster, flags);
  const { found, failures } = await callEach(cluster, endpoints, path, { revision: flags.rev });
  for (const { endpoint, error } of failures) {
    io.writeError(`Failed to get the hash of endpoint ${endpoint} (${error.message})`);
  }

  const head = ["endpoint", "hash", ...(isVersion37 ? ["hash revision"] : [])];
  const rows = found.map(({ endpoint, message }) =>
    [endpoint, `${message.number("hash")}`, `${message.number("hash_revision")}`].slice(
      0,
      head.length,
    ),
  );
  await call.print({
    simple: () => rows.map((row) => row.join(", ")),
    table: () => ({ head, rows }),
    fields: () =>
      found.flatMap(({ endpoint, message }) => [
        ...headerLines(headerOf(message)),
        fieldLine("Endpoint", endpoint),
        fieldLine("Hash", message.number("hash")),
        fieldLine("HashRevision", message.number("hash_revision")),
        "",
      ]),
    json: () => found.map(({ endpoint, message }) => ({ Endpoint: endpoint, HashKV: message })),
  });

  const last = failures.at(-1);
  if (last !== undefined) throw last.error;
});

interface EndpointResults {
  readonly found: readonly EndpointResult[];
  readonly failures: readonly { readonly endpoint: string; readonly error: EtcdError }[];
}

/** Calls all members at the same time, and returns the results in the order of the endpoints. */
async function callEach(
  cluster: ClusterConnection,
  endpoints: readonly string[],
  path: string,
  fields: Fields = {},
): Promise<EndpointResults> {
  const members = endpoints.map((endpoint) => cluster.at(endpoint));
  const responses = await Promise.allSettled(
    members.map((member) => callMethod(member, path, fields).finally(() => member.close())),
  );

  const isOnly = endpoints.length === 1;
  const found: EndpointResult[] = [];
  const failures: { endpoint: string; error: EtcdError }[] = [];
  for (const [i, result] of responses.entries()) {
    const endpoint = endpoints[i] ?? "";
    if (result.status === "fulfilled") found.push({ endpoint, ...result.value });
    else failures.push({ endpoint, error: toMemberError(result.reason, { isOnly }) });
  }
  return { found, failures };
}
