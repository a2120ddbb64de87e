// The commands alarm list and disarm, defrag and move-leader.

import { callMethod, headerOf } from "../../admin/connection/callMethod.ts";
import type { ClusterConnection } from "../../admin/connection/clusterConnection.ts";
import { badArguments, ExitCode, Failure, onlyArgument } from "../../admin/failure.ts";
import { hexId } from "../../admin/text/goText.ts";
import type { EtcdError } from "../../base/errors.ts";
import { type Command, command } from "../command.ts";
import { callWithProgress } from "../connection/callWithProgress.ts";
import { clusterFlag, listMemberEndpoints, toMemberError } from "../connection/eachEndpoint.ts";
import type { FlagTable } from "../flags/clientSyntax.ts";
import { resolveMember } from "../input/memberArgument.ts";
import { fieldLine, headerLines } from "../output/fieldLines.ts";

const alarmTypes = ["NONE", "NOSPACE", "CORRUPT"];
const AlarmAction = { get: 0, deactivate: 2 } as const;

export const alarmList = alarmCommand("list", AlarmAction.get);
export const alarmDisarm = alarmCommand("disarm", AlarmAction.deactivate);

function alarmCommand(name: string, action: number): Command {
  return command({}, async ({ words, ...call }) => {
    if (words.length > 0) throw badArguments(`alarm ${name} command accepts no arguments`);

    const cluster = await call.cluster();
    const path = "/etcdserverpb.Maintenance/Alarm";
    const { message, encoded } = await callMethod(cluster, path);
    const raised = message.parts("alarms").map((alarm) => ({
      memberID: alarm.id("memberID"),
      alarm: alarm.number("alarm"),
    }));

    if (action === AlarmAction.deactivate) {
      for (const alarm of raised) await callMethod(cluster, path, { action, ...alarm });
    }

    const alarms = raised.map(({ memberID, alarm }) => ({
      id: memberID,
      type: alarmTypes[alarm] ?? `${alarm}`,
    }));
    await call.print({
      encoded,
      simple: () => alarms.map(({ id, type }) => `memberID:${id} alarm:${type} `),
      fields: () => [
        ...headerLines(headerOf(message)),
        ...alarms.flatMap(({ id, type }) => [
          fieldLine("MemberID", id),
          `"AlarmType" : ${type}`,
          "",
        ]),
      ],
    });
  });
}

const defragFlags = {
  ...clusterFlag,
  "data-dir": {
    kind: "text",
    help: "data directory of a stopped member to defragment; with --cluster, connect with the keys of this host's member",
  },
} as const satisfies FlagTable;

export const defrag = command(defragFlags, async ({ tool, flags, io, ...call }) => {
  const isOnline = tool === "quorlet" && flags.cluster && (await hasKeys(flags["data-dir"]));
  if (flags["data-dir"] !== "" && !isOnline) {
    if (tool === "etcdctl") io.writeError("Deprecated: Use `etcdutl defrag` instead.\n");
    const { defragDirectory } = await import("./offlineDefrag.ts");
    return defragDirectory(flags["data-dir"], io);
  }

  const cluster = await call.cluster();
  const endpoints = await listMemberEndpoints(cluster, flags);
  let failures = 0;
  // One member at a time, since a member may not respond during a defragmentation.
  for (const endpoint of endpoints) {
    using member = cluster.at(endpoint);
    try {
      const path = "/etcdserverpb.Maintenance/Defragment";
      await callWithProgress(member, { tool, io }, { kind: "defragment", path });
      io.write(`Finished defragmenting etcd member[${endpoint}]\n`);
    } catch (error) {
      const { message } = toMemberError(error, { isOnly: endpoints.length === 1 });
      io.writeError(`Failed to defragment etcd member[${endpoint}] (${message})`);
      failures++;
    }
  }
  if (failures > 0) throw new Failure("", ExitCode.error);
});

async function hasKeys(dataDir: string): Promise<boolean> {
  if (dataDir === "") return false;
  const { isSecured } = await import("../../cluster/securedDirectory.ts");
  // The attempt to connect reports why the keys are unreadable.
  return await isSecured(dataDir).catch(() => true);
}

export const moveLeader = command({}, async ({ words, ...call }) => {
  const text = onlyArgument(words, "move-leader command needs 1 argument");
  const targetID = await resolveMember(call, text, badArguments);
  const cluster = await call.cluster();
  const { endpoint, leader } = await findLeader(cluster);

  using member = cluster.at(endpoint);
  const path = "/etcdserverpb.Maintenance/MoveLeader";
  const { encoded } = await callMethod(member, path, { targetID });
  await call.print({
    encoded,
    simple: () => [`Leadership transferred from ${hexId(leader)} to ${hexId(targetID)}`],
  });
});

/** @throws the error of an endpoint that has failed, unless another one is the leader. */
async function findLeader(
  cluster: ClusterConnection,
): Promise<{ readonly endpoint: string; readonly leader: bigint }> {
  const { endpoints } = cluster;
  let failure: EtcdError | undefined;
  for (const endpoint of endpoints) {
    using member = cluster.at(endpoint);
    try {
      const { message } = await callMethod(member, "/etcdserverpb.Maintenance/Status");
      const leader = message.id("leader");
      if (headerOf(message).memberId === leader) return { endpoint, leader };
    } catch (error) {
      failure = toMemberError(error, { isOnly: endpoints.length === 1 });
    }
  }
  throw failure ?? badArguments(`no leader endpoint given at [${endpoints.join(" ")}]`);
}
