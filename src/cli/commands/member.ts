// The commands member add, remove, update, promote and list.

import { callMethod, headerOf } from "../../admin/connection/callMethod.ts";
import { badArguments, onlyArgument } from "../../admin/failure.ts";
import { hexId, quoted } from "../../admin/text/goText.ts";
import type { Fields, Message } from "../../protocol/proto/message.ts";
import { type Call, command } from "../command.ts";
import type { FlagTable } from "../flags/clientSyntax.ts";
import { resolveMember } from "../input/memberArgument.ts";
import { fieldLine, headerLines } from "../output/fieldLines.ts";
import type { Json } from "../output/json.ts";
import type { Report } from "../output/report.ts";

const urlFlags = {
  "peer-urls": { kind: "text", help: "comma-separated peer URLs of the member" },
} as const satisfies FlagTable;

const addFlags = {
  ...urlFlags,
  learner: { kind: "bool", help: "add the member as a non-voting learner" },
} as const satisfies FlagTable;

export const add = command(addFlags, async ({ flags, words, ...call }) => {
  const [name, ...more] = words;
  if (name === undefined) throw badArguments("member name not provided");
  if (more.length > 0) {
    const urls = words.filter((word) => /^http/i.test(word));
    const hint = urls.map((url) => `, did you mean --peer-urls=${url}`).join("");
    throw badArguments(`too many arguments${hint}`);
  }

  const peerURLs = parsePeerUrls(flags["peer-urls"]);
  const { message, encoded } = await callMethod(
    await call.cluster(),
    "/etcdserverpb.Cluster/MemberAdd",
    { peerURLs, isLearner: flags.learner },
  );

  const id = message.part("member")?.id("ID") ?? 0n;
  const initial = message.parts("members").flatMap((member) => {
    const memberName = member.id("ID") === id ? name : member.text("name");
    return member.texts("peerURLs").map((url) => `${memberName}=${url}`);
  });
  await call.print({
    encoded,
    ...(call.globals().hex && { json: () => changeWithHexIds(message, message.part("member")) }),
    simple: () => [
      `Member ${padded(id)} added to cluster ${padded(headerOf(message).clusterId)}`,
      "",
      `ETCD_NAME=${quoted(name)}`,
      `ETCD_INITIAL_CLUSTER=${quoted(initial.join())}`,
      `ETCD_INITIAL_ADVERTISE_PEER_URLS=${quoted(flags["peer-urls"])}`,
      'ETCD_INITIAL_CLUSTER_STATE="existing"',
    ],
  });
});

export const update = command(urlFlags, async ({ flags, ...call }) => {
  const ID = await resolveMemberArgument(call);
  await change(call, "MemberUpdate", { ID, peerURLs: parsePeerUrls(flags["peer-urls"]) });
});

export const promote = command({}, async (call) =>
  change(call, "MemberPromote", { ID: await resolveMemberArgument(call) }),
);

export const remove = command({}, async (call) => {
  await change(call, "MemberRemove", { ID: await resolveMemberArgument(call) });

  const { cacert } = call.globals();
  const isLocal = (await call.memberDirectory()) !== undefined;
  if (!isLocal && cacert === "") return;
  const { isInitAuthority, rotationAdvice } = await import("../../setup/rotationAdvice.ts");
  if (isLocal || isInitAuthority(cacert)) {
    for (const line of rotationAdvice.split("\n")) call.io.writeError(line);
  }
});

const outcomes = {
  MemberUpdate: "updated in",
  MemberPromote: "promoted in",
  MemberRemove: "removed from",
};

async function change(
  call: Pick<Call, "cluster" | "globals" | "print">,
  method: keyof typeof outcomes,
  fields: Fields & { readonly ID: bigint },
): Promise<void> {
  const cluster = await call.cluster();
  const { message, encoded } = await callMethod(cluster, `/etcdserverpb.Cluster/${method}`, fields);

  const clusterId = padded(headerOf(message).clusterId);
  const line = `Member ${padded(fields.ID)} ${outcomes[method]} cluster ${clusterId}`;
  await call.print({
    encoded,
    ...(call.globals().hex && { json: () => changeWithHexIds(message) }),
    simple: () => [line],
  });
}

const listFlags = {
  consistency: {
    kind: "text",
    fallback: "l",
    help: "read consistency: l (linearizable) or s (serializable)",
  },
} as const satisfies FlagTable;

export const list = command(listFlags, async ({ flags, ...call }) => {
  const { message, encoded } = await callMethod(
    await call.cluster(),
    "/etcdserverpb.Cluster/MemberList",
    { linearizable: flags.consistency !== "s" },
  );

  await call.print({
    encoded,
    ...membersReport(message),
    ...(call.globals().hex && { json: () => listWithHexIds(message) }),
  });
});

function membersReport(message: Message): Report {
  const rows = message
    .parts("members")
    .map((member) => [
      hexId(member.id("ID")),
      member.text("name") === "" ? "unstarted" : "started",
      member.text("name"),
      member.texts("peerURLs").join(),
      member.texts("clientURLs").join(),
      String(member.flag("isLearner")),
    ]);

  return {
    simple: () => rows.map((row) => row.join(", ")),
    table: () => ({
      head: ["ID", "Status", "Name", "Peer Addrs", "Client Addrs", "Is Learner"],
      rows,
    }),
    fields: () => [
      ...headerLines(headerOf(message)),
      ...message
        .parts("members")
        .flatMap((member) => [
          fieldLine("ID", member.id("ID")),
          fieldLine("Name", member.text("name")),
          ...member.texts("peerURLs").map((url) => fieldLine("PeerURL", url)),
          ...member.texts("clientURLs").map((url) => fieldLine("ClientURL", url)),
          fieldLine("IsLearner", member.flag("isLearner")),
          "",
        ]),
    ],
  };
}

const changeWithHexIds = (message: Message, added?: Message): Json => ({
  header: headerWithHexIds(message),
  member: added && memberWithHexId(added),
  members: message.parts("members").map(memberWithHexId),
});

/** etcdctl 3.5 spells the client URLs differently in this list, and prints them even if empty. */
const listWithHexIds = (message: Message): Json => ({
  header: headerWithHexIds(message),
  members: message.parts("members").map((member) => {
    const { isLearner, ...others } = memberWithHexId(member);
    return { ...others, clientURLS: member.texts("clientURLs"), isLearner };
  }),
});

function headerWithHexIds(message: Message): Json {
  const { clusterId, memberId, raftTerm } = headerOf(message);
  return { cluster_id: hexId(clusterId), member_id: hexId(memberId), raft_term: raftTerm };
}

function memberWithHexId(member: Message): Readonly<Record<string, Json | undefined>> {
  const clientUrls = member.texts("clientURLs");
  return {
    ID: hexId(member.id("ID")),
    name: member.text("name") || undefined,
    peerURLs: member.texts("peerURLs"),
    clientURLs: clientUrls.length > 0 ? clientUrls : undefined,
    isLearner: member.flag("isLearner") || undefined,
  };
}

const padded = (id: bigint): string => hexId(id).padStart(16);

function resolveMemberArgument(call: Omit<Call, "flags">): Promise<bigint> {
  return resolveMember(call, onlyArgument(call.words, "member ID is not provided"), (reason) =>
    badArguments(`bad member ID arg (${reason}), expecting ID in Hex`),
  );
}

function parsePeerUrls(text: string): readonly string[] {
  if (text === "") throw badArguments("member peer urls not provided");
  return text.split(",");
}
