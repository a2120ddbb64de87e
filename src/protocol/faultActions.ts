// The actions that the dashboard and `quorlet fault` request from the process that runs all
// members, with their parameters. The names are part of the wire format.
// `cluster/faults/actions.ts` executes them.

const member = { member: "text" } as const;
/** For `flap` and `slowLink`, an empty `peer` selects all other members. */
const link = { ...member, peer: "text" } as const;
const proxy = { proxy: "text" } as const;
const delay = { latencyMs: "number", jitterMs: "number", bytesPerSecond: "number" } as const;

/** A member is given by its hexadecimal ID, and a client proxy by its name. */
export const actionParameters = {
  kill: member,
  restart: member,
  pause: member,
  isolate: member,
  cut: link,
  cutOneWay: link,
  flap: { ...link, periodMs: "number" },
  slowLink: { ...link, ...delay },
  slowDisk: { ...member, latencyMs: "number" },
  hangDisk: member,
  fillDisk: member,
  openProxy: { ...proxy, port: "number" },
  isolateClient: proxy,
  resetClient: proxy,
  loseResponse: proxy,
  delayClient: { ...proxy, ...delay },
  mend: {},
  add: {},
  remove: member,
} as const;

type Table = typeof actionParameters;

export type ActionKind = keyof Table;

export type ActionParameters<Kind extends ActionKind> = {
  readonly [Name in keyof Table[Kind]]: Table[Kind][Name] extends "text" ? string : number;
};

export type DashboardAction<Kind extends ActionKind = ActionKind> = {
  [Each in Kind]: { readonly kind: Each } & ActionParameters<Each>;
}[Kind];

export const isActionKind = (kind: unknown): kind is ActionKind =>
  typeof kind === "string" && Object.hasOwn(actionParameters, kind);
