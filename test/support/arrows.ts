// Who may import whom. The one table behind the tidy test and the lint settings.

/**
 * A room or a subfolder of one, and what it may import besides itself. "raft" is the whole room with its
 * subfolders, "member/turn" one subfolder, "raft/types" one file. Files directly in a room may import its
 * subfolders; a subfolder has a row of its own, and nothing but what that says.
 * "base" leaves out `base/system`, the door to the real clock, which is named where it is allowed.
 */
export const arrows: Readonly<Record<string, readonly string[]>> = {
  base: [],
  proto: ["base"],
  raft: ["base"],
  calls: ["base"],
  transport: ["base", "raft", "calls/postBytes"],
  storage: ["base", "raft/types"],
  "storage/log": ["base", "raft/types", "storage/syncDirectory"],
  "storage/lmdb": [
    "base",
    "storage/engine",
    "storage/engineBatch",
    "storage/engineFault",
    "storage/engineNames",
    "storage/fileOwner",
    "storage/incomingSteps",
    "storage/jsonFile",
    "storage/storeHome",
    "storage/syncDirectory",
    "storage/tables",
  ],
  "storage/memory": [
    "base",
    "storage/engine",
    "storage/engineBatch",
    "storage/incomingSteps",
    "storage/storeHome",
  ],
  "storage/directory": [
    "base",
    "storage/jsonFile",
    "storage/syncDirectory",
    "storage/lmdb/storeUsers",
  ],
  mvcc: ["base", "proto/row", "storage/engine"],
  lease: ["base", "storage/engine"],
  auth: ["base", "proto", "storage/engine"],
  bolt: ["base"],
  apply: ["base", "proto", "raft/types", "storage/engine", "mvcc", "lease", "auth", "bolt"],
  watch: ["base", "proto/row", "mvcc"],
  member: [
    "base",
    "proto",
    "raft",
    "storage/engine",
    "storage/storeHome",
    "storage/log/log",
    "transport/link",
    "transport/frame",
    "mvcc",
    "lease",
    "auth",
    "apply",
    "watch",
  ],
  "member/turn": [
    "member/insides",
    "base",
    "raft",
    "storage/log/log",
    "transport/link",
    "transport/frame",
    "mvcc",
    "apply",
    "member/service",
  ],
  "member/snapshots": [
    "base",
    "raft",
    "storage/engine",
    "storage/storeHome",
    "transport/link",
    "transport/frame",
    "mvcc",
    "bolt",
    "apply",
    "member/memberParts",
  ],
  "member/leases": [
    "base",
    "raft",
    "transport/frame",
    "lease",
    "apply",
    "member/events",
    "member/memberParts",
    "member/service",
  ],
  "member/membership": [
    "base",
    "raft",
    "storage/log/log",
    "transport/frame",
    "apply",
    "member/events",
    "member/memberParts",
    "member/service",
  ],
  "member/store": [
    "base",
    "raft",
    "storage/engine",
    "storage/storeHome",
    "storage/log/log",
    "transport/frame",
    "mvcc",
    "member/service",
  ],
  api: [
    "base",
    "proto",
    "apply/command",
    "apply/outcome",
    "auth",
    "member",
    "watch/message",
    "watch/stream",
    "watch/wants",
  ],
  http2: ["base"],
  grpc: ["base", "proto", "http2", "api/call"],
  gateway: ["base", "proto", "http2", "api/call", "grpc/deadlines", "grpc/stats"],
  door: [
    "base",
    "http2",
    "grpc",
    "gateway",
    "api/call",
    "calls",
    "transport/callerGate",
    "transport/certificateFiles",
  ],
  metrics: ["base", "grpc/stats", "member/tally", "storage/log/logDisk", "transport/link"],
  client: ["base", "proto", "calls"],
  inspect: [
    "base",
    "api/call",
    "api/methods",
    "auth",
    "gateway/exchange",
    "gateway/pages",
    "lease",
    "member",
    "mvcc",
    "proto",
    "raft",
    "watch",
  ],
  cluster: [
    "inspect/protocol",
    "door/ownCertificate",
    "base",
    "base/system",
    "logs",
    "proto",
    "raft/types",
    "member",
    "storage",
    "transport",
    "calls",
    "client",
  ],
  logs: ["base", "base/system"],
  restore: [
    "base",
    "apply",
    "auth",
    "bolt",
    "cluster/home",
    "cluster/identity",
    "cluster/startError",
    "proto",
    "raft/types",
    "storage",
  ],
  testing: ["client", "proto", "cluster/cluster", "cluster/clusterOptions", "cluster/clusterClock"],
  host: [
    "base",
    "base/system",
    "auth/access",
    "api",
    "cluster",
    "door",
    "gateway",
    "grpc",
    "http2/limits",
    "inspect/protocol",
    "inspect/site",
    "logs",
    "member",
    "metrics",
    "proto",
    "storage",
    "transport",
  ],
  "host/warmUp": ["base", "cluster/protocol", "grpc", "host/memberHost", "http2", "member/events", "proto"],
  ctl: ["base", "proto", "client", "config/values", "transport/issuers"],
  "ctl/print": ["base", "proto", "ctl/failure", "ctl/message", "ctl/report"],
  "ctl/top": ["base", "client", "ctl/ask", "ctl/cluster", "ctl/goText"],
  "ctl/verbs": [
    "base",
    "bolt/fileReader",
    "cluster/identity",
    "config/configError",
    "config/initialMembers",
    "config/urls",
    "restore",
    "storage/directory/dataDirError",
    "storage/engineFault",
    "proto",
    "client",
    "ctl/ask",
    "ctl/cluster",
    "ctl/connection",
    "ctl/eachEndpoint",
    "ctl/failure",
    "ctl/fieldLines",
    "ctl/flags",
    "ctl/goText",
    "ctl/holding",
    "ctl/lease",
    "ctl/leaseId",
    "ctl/message",
    "ctl/pairs",
    "ctl/perfVerdict",
    "ctl/print/json",
    "ctl/progressLine",
    "ctl/putLoad",
    "ctl/rangeStream",
    "ctl/report",
    "ctl/roleReport",
    "ctl/top",
    "ctl/verb",
    "ctl/words",
    "ctl/world",
  ],
  config: [
    "base/edits",
    "logs/outputs",
    "base/duration",
    "base/jwtMethods",
    "base/requestLimits",
    "base/system",
    "base/text",
    "base/loopback",
    "base/uiMode",
    "cluster/address",
    "cluster/authSettings",
    "cluster/protocol",
    "cluster/registry",
    "member/events",
    "member/store/autoCompactor",
    "member/store/dataChecks",
    "member/store/quota",
    "storage/engineNames",
    "transport/cipherSuites",
  ],
  ui: ["client/channel"],
  "ui/text": ["base", "inspect/intervals"],
  "ui/kit": ["client/retry", "ui/text"],
  "ui/live": [
    "base",
    "client",
    "inspect/memberOrigin",
    "inspect/protocol",
    "inspect/scene",
    "ui/kit",
  ],
  "ui/drawing": ["inspect/scene", "ui/kit", "ui/text"],
  "ui/cluster": ["inspect/protocol", "inspect/scene", "ui/drawing", "ui/kit", "ui/live", "ui/text"],
  "ui/keys": ["base", "client", "inspect/protocol", "ui/kit", "ui/live", "ui/text"],
  "ui/lists": ["client", "inspect/intervals", "inspect/protocol", "ui/kit", "ui/live", "ui/text"],
  "ui/simulator": ["inspect/scene", "ui/drawing", "ui/kit", "ui/text"],
  workers: ["inspect/scene", "base", "base/system", "host", "cluster/protocol", "client", "logs"],
};

/** Rooms, subfolders and files whose every input is an argument: no clock, no chance, no disk, no waiting. */
export const pureRooms: readonly string[] = [
  "base",
  "raft",
  "mvcc",
  "lease",
  "auth",
  "bolt",
  "apply",
  "watch",
  "member",
  "storage/engine",
  "storage/storeHome",
  "storage/memory",
  "storage/log/log",
  "storage/log/raftLog",
];

/** Names of the outer world that a pure room may not use. */
export const impureGlobals: readonly string[] = [
  "Date",
  "process",
  "performance",
  "setTimeout",
  "setInterval",
  "setImmediate",
  "clearTimeout",
  "clearInterval",
  "clearImmediate",
  "queueMicrotask",
];

/** "src/raft/node.ts" is "raft/node", "workers/member.ts" itself; undefined for files outside of a room. */
export function roomFileOf(path: string): string | undefined {
  return /^(?:src\/)?((?<=src\/)\w+\/[\w./]+|workers\/\w+)\.tsx?$/.exec(path)?.[1];
}

/** The row of the table that holds for a file: that of its subfolder, else that of its room. */
export function rowOf(roomFile: string): string {
  const [room = "", ...rest] = roomFile.split("/");
  return rest.length > 1 ? `${room}/${rest[0]}` : room;
}

/** @param from as @param to: room and file, "raft/node" or "storage/log/replay". */
export function mayImport(from: string, to: string): boolean {
  const row = rowOf(from);
  if (isWithin(to, row)) return true;
  const allowed = arrows[row] ?? [];
  return allowed.some((name) => isWithin(to, name) && (to !== "base/system" || name === to));
}

export function isPure(roomFile: string): boolean {
  if (roomFile === "base/system") return false;
  return pureRooms.some((name) => isWithin(roomFile, name));
}

const isWithin = (roomFile: string, name: string): boolean =>
  roomFile === name || roomFile.startsWith(`${name}/`);

/** The table as lines, for a failure message. */
export function arrowLines(): readonly string[] {
  return Object.entries(arrows).map(
    ([room, to]) => `${room.padEnd(17)} → ${to.join(", ") || "nothing"}`,
  );
}
