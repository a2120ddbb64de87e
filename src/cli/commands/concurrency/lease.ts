// The commands lease grant, revoke, timetolive, list and keep-alive.

import type { EncodedResponse } from "../../../admin/connection/callMethod.ts";
import type { ClusterConnection } from "../../../admin/connection/clusterConnection.ts";
import { badArguments, ExitCode, Failure, onlyArgument } from "../../../admin/failure.ts";
import { bytesToString } from "../../../admin/text/byteStrings.ts";
import { parseInt64 } from "../../../admin/text/goText.ts";
import { LeaseId } from "../../../base/brand.ts";
import { errorMessage } from "../../../base/builtins.ts";
import { emptyBytes } from "../../../base/bytes.ts";
import { EtcdError, errLeaseNotFound } from "../../../base/errors.ts";
import { leaseIdText } from "../../../base/text/leaseIdText.ts";
import { LeaseKeeper } from "../../../client/concurrency/leaseKeeper.ts";
import type { Channel } from "../../../client/connection/channel.ts";
import { parsed } from "../../../client/kv/results.ts";
import type { LeaseTtlResponse } from "../../../protocol/proto/lease.ts";
import {
  decodeLeaseLeasesResponse,
  decodeLeaseTimeToLiveResponse,
  decodeLeaseTtlResponse,
  encodeLeaseGrantRequest,
  encodeLeaseIdRequest,
  encodeLeaseTimeToLiveRequest,
} from "../../../protocol/proto/leaseCodec.ts";
import { Reader } from "../../../protocol/proto/reader.ts";
import type { ResponseHeader } from "../../../protocol/proto/responses.ts";
import { Writer } from "../../../protocol/proto/writer.ts";
import { command } from "../../command.ts";
import type { FlagTable } from "../../flags/clientSyntax.ts";
import { parseLeaseId } from "../../input/leaseId.ts";
import { fieldLine, headerLines } from "../../output/fieldLines.ts";
import type { Report } from "../../output/report.ts";
import { waitForAnyAbort } from "./holding.ts";

const send = (
  cluster: ClusterConnection,
  method: string,
  request: Uint8Array,
): Promise<Uint8Array> => cluster.call(`/etcdserverpb.Lease/Lease${method}`, request);

export const grant = command({}, async ({ words, ...call }) => {
  const text = onlyArgument(words, "lease grant command needs TTL argument");
  const ttl = parseInt64(text, 10, (reason) => badArguments(`bad TTL (${reason})`));

  const request = encodeLeaseGrantRequest(new Writer(), { ttlSec: Number(ttl), id: LeaseId(0n) });
  const bytes = await send(await call.cluster(), "Grant", request).catch(failedTo("grant"));
  const response = parsed(decodeLeaseTtlResponse(bytes));
  const { header, id, ttlSec } = response;

  await call.print({
    ...ttlReport(response),
    simple: () => [`lease ${leaseIdText(id)} granted with TTL(${ttlSec}s)`],
    json: () => ({ ...headerJson(header), ID: id, TTL: ttlSec, Error: "" }),
    encoded: extractHeader(bytes),
  });
});

const revokeFlags = {
  "empty-ttl": {
    kind: "integer",
    help: "revoke every client's leases that have no keys and a TTL of at least so many seconds; a key attached meanwhile is lost",
  },
} as const satisfies FlagTable;

export const revoke = command(revokeFlags, async ({ flags, words, ...call }) => {
  if (call.line.given.has("empty-ttl")) {
    if (words.length > 0) throw badArguments("lease revoke --empty-ttl takes no lease ID");
    if (flags["empty-ttl"] < 1) throw badArguments("--empty-ttl must be at least 1");

    const cluster = await call.cluster();
    const revoked = await revokeEmpty(cluster, flags["empty-ttl"]).catch(failedTo("revoke"));
    return await call.print({
      simple: () => [`${revoked} leases revoked`],
      json: () => ({ revoked }),
    });
  }

  const id = onlyLease(words, "lease revoke command needs 1 argument");
  const request = encodeLeaseIdRequest(new Writer(), { id });
  const bytes = await send(await call.cluster(), "Revoke", request).catch(failedTo("revoke"));
  await call.print({
    simple: () => [`lease ${leaseIdText(id)} revoked`],
    fields: () => headerLines(parsed(decodeLeaseTtlResponse(bytes)).header),
    encoded: { type: "etcdserverpb.LeaseRevokeResponse", bytes },
  });
});

const revocationsAtOnce = 200;

/** @returns the number of revoked leases. */
async function revokeEmpty(cluster: ClusterConnection, ttlSecMin: number): Promise<number> {
  const listed = parsed(decodeLeaseLeasesResponse(await send(cluster, "Leases", emptyBytes)));
  const ids = listed.leases.values();
  let count = 0;

  const work = async (): Promise<void> => {
    for (const id of ids) {
      const query = encodeLeaseTimeToLiveRequest(new Writer(), { id, keys: true });
      const lease = parsed(decodeLeaseTimeToLiveResponse(await send(cluster, "TimeToLive", query)));
      if (lease.keys.length > 0 || lease.grantedTtlSec < ttlSecMin) continue;

      try {
        await send(cluster, "Revoke", encodeLeaseIdRequest(new Writer(), { id }));
        count++;
      } catch (error) {
        if (errorMessage(error) !== errLeaseNotFound.message) throw error;
      }
    }
  };

  await Promise.all(Array.from({ length: revocationsAtOnce }, work));
  return count;
}

const timeToLiveFlags = {
  keys: { kind: "bool", help: "also list the keys attached to the lease" },
} as const satisfies FlagTable;

export const timeToLive = command(timeToLiveFlags, async ({ flags, words, ...call }) => {
  const id = onlyLease(words, "lease timetolive command needs lease ID as argument");
  const request = encodeLeaseTimeToLiveRequest(new Writer(), { id, keys: flags.keys });
  const bytes = await send(await call.cluster(), "TimeToLive", request).catch(badConnection);
  const { header, ttlSec, grantedTtlSec, keys } = parsed(decodeLeaseTimeToLiveResponse(bytes));

  await call.print({
    simple: () => {
      if (ttlSec === -1 && grantedTtlSec === 0) return [`lease ${leaseIdText(id)} already expired`];
      const attached = flags.keys ? `, attached keys([${keys.map(bytesToString).join(" ")}])` : "";
      return [
        `lease ${leaseIdText(id)} granted with TTL(${grantedTtlSec}s), remaining(${ttlSec}s)${attached}`,
      ];
    },
    fields: () => [
      ...headerLines(header),
      fieldLine("ID", id),
      fieldLine("TTL", ttlSec),
      fieldLine("GrantedTTL", grantedTtlSec),
      ...keys.map((key) => fieldLine("Key", key)),
    ],
    json: () => ({
      ...headerJson(header),
      id,
      ttl: ttlSec,
      "granted-ttl": grantedTtlSec,
      keys: keys.length === 0 ? null : keys,
    }),
    encoded: extractHeader(bytes),
  });
});

export const list = command({}, async (call) => {
  const bytes = await send(await call.cluster(), "Leases", emptyBytes).catch(badConnection);
  const { header, leases } = parsed(decodeLeaseLeasesResponse(bytes));
  await call.print({
    simple: () => [`found ${leases.length} leases`, ...leases.map(leaseIdText)],
    fields: () => [...headerLines(header), ...leases.map((id) => fieldLine("ID", id))],
    json: () => ({ ...headerJson(header), leases: leases.map((id) => ({ id })) }),
    encoded: extractHeader(bytes),
  });
});

const keepAliveFlags = {
  once: { kind: "bool", help: "renew the lease once and exit" },
} as const satisfies FlagTable;

export const keepAlive = command(keepAliveFlags, async ({ flags, words, ...call }) => {
  const id = onlyLease(words, "lease keep-alive command needs lease ID as argument");
  const cluster = await call.cluster();
  const show = (bytes: Uint8Array): Promise<void> => {
    const response = parsed(decodeLeaseTtlResponse(bytes));
    const { header, ttlSec } = response;
    return call.print({
      ...ttlReport(response),
      simple: () => [`lease ${leaseIdText(id)} keepalived with TTL(${ttlSec})`],
      json: () => ({ ...headerJson(header), ID: id, TTL: ttlSec }),
      encoded: extractHeader(bytes),
    });
  };

  if (flags.once) {
    const request = encodeLeaseIdRequest(new Writer(), { id });
    const bytes = await send(cluster, "KeepAlive", request).catch(badConnection);
    if (parsed(decodeLeaseTtlResponse(bytes)).ttlSec > 0) return await show(bytes);
    throw new Failure("etcdserver: requested lease not found", ExitCode.badConnection);
  }

  await keepUntilLost(await cluster.connect(), id, show);
  if (call.globals()["write-out"] === "simple") {
    await call.print({ simple: () => [`lease ${leaseIdText(id)} expired or revoked.`] });
  }
});

async function keepUntilLost(
  channel: Channel,
  id: LeaseId,
  show: (response: Uint8Array) => Promise<void>,
): Promise<void> {
  const failed = new AbortController();
  const keeper = new LeaseKeeper(channel, {
    onRenewal: (response) => {
      show(response).catch((error: unknown) => failed.abort(error));
    },
  });

  try {
    // Renew first, since a lease in its last second cannot be adopted.
    if ((await keeper.renewOnce(id, undefined)) <= 0) return;
    const lease = await keeper.adopt(id, {});
    await waitForAnyAbort(lease.lost, failed.signal);
    failed.signal.throwIfAborted();
  } finally {
    keeper.close();
  }
}

const onlyLease = (words: readonly string[], needs: string): LeaseId =>
  LeaseId(parseLeaseId(onlyArgument(words, needs)));

const failedTo =
  (what: string) =>
  (error: unknown): never => {
    if (!(error instanceof EtcdError)) throw error;
    throw new Failure(`failed to ${what} lease (${error.message})`, ExitCode.error, {
      cause: error,
    });
  };

/** As in etcdctl, these commands return the exit code for a bad connection after any error. */
function badConnection(error: unknown): never {
  if (!(error instanceof EtcdError)) throw error;
  throw new Failure(error.message, ExitCode.badConnection, { cause: error });
}

const ttlReport = ({ header, id, ttlSec }: LeaseTtlResponse): Report => ({
  fields: () => [...headerLines(header), fieldLine("ID", id), fieldLine("TTL", ttlSec)],
});

/** etcd's client has the fields of the header next to the others. */
const headerJson = ({ clusterId, memberId, revision, raftTerm }: ResponseHeader) => ({
  cluster_id: clusterId || undefined,
  member_id: memberId || undefined,
  revision: revision || undefined,
  raft_term: raftTerm || undefined,
});

/** etcdctl's protobuf format contains only the header of these responses. */
function extractHeader(encoded: Uint8Array): EncodedResponse {
  const reader = new Reader(encoded);
  reader.tag();
  return { type: "etcdserverpb.ResponseHeader", bytes: reader.bytes() };
}
