// The same random calls of the same users to Quorlet and to a real etcd, one after the other.
import { Prng } from "../../../src/base/prng.ts";
import { WireClient, type WireResponse } from "../clients/wireClient.ts";
import { decodeMessage, encodeMessage } from "../messages.ts";
import { type AuthCall, AuthGenerator, authCall, users } from "./authGenerator.ts";

export interface AuthRun {
  readonly seed: number;
  readonly callCount: number;
  /** host:port; both fresh and empty. */
  readonly oracle: string;
  readonly subject: string;
}

/** A known difference: it counts, and is no fault. */
export interface KnownDifference {
  readonly reason: string;
  matches(call: AuthCall, caller: string, wanted: string, got: string): boolean;
}

export interface AuthCounts {
  /** Responses by method and kind. */
  readonly counts: ReadonlyMap<string, number>;
  readonly known: ReadonlyMap<string, number>;
}

/** An anonymous caller, and one with an invalid token. */
const unauthenticatedCallers = ["", "!"];

/** @throws at the first difference that is not known. */
export async function runAuthDifferential(
  run: AuthRun,
  known: readonly KnownDifference[],
): Promise<AuthCounts> {
  const sides = [run.oracle, run.subject].map((endpoint) => new Side(endpoint));
  const prng = new Prng(run.seed);
  const generator = new AuthGenerator(prng);
  const counts = new Map<string, number>();
  const differences = new Map<string, number>();
  const compare = async (call: AuthCall, caller: string, number: number): Promise<void> => {
    const [wanted = "", got = ""] = await Promise.all(sides.map((side) => side.call(call, caller)));
    count(counts, `${call.path.split("/")[2]} ${wanted.startsWith("{") ? "ok" : wanted}`);
    if (wanted === got) return;
    const listed = known.find((one) => one.matches(call, caller, wanted, got));
    if (listed !== undefined) return count(differences, listed.reason);
    const asked = `${caller || "nobody"}: ${call.path} ${JSON.stringify(call.fields)}`;
    const lines = [`seed ${run.seed}, call ${number}`, asked, `etcd: ${wanted}`, `here: ${got}`];
    throw new Error(lines.join("\n"));
  };
  try {
    for (const call of beginning) await compare(call, "", 0);
    for (let number = 1; number <= run.callCount; number++) {
      const kind = prng.integer(20);
      const caller = generator.pick([...users, ...users, ...unauthenticatedCallers]);
      if (kind < 4) {
        const call = generator.management();
        const revocation = revocationBefore(call);
        if (revocation !== undefined) await compare(revocation, "root", number);
        await compare(call, prng.oneIn(5) ? caller : "root", number);
      } else if (kind < 6) {
        await compare(generator.authQuery(), caller, number);
      } else if (kind < 8) {
        await compare(generator.maintenance(), caller, number);
      } else {
        await compare(generator.dataRequest(), caller, number);
      }
    }
    return { counts, known: differences };
  } finally {
    for (const side of sides) side.close();
  }
}

const beginning: readonly AuthCall[] = [
  authCall("AuthEnable", {}),
  ...users.map((name) => authCall("UserAdd", { name, password: name })),
  authCall("AuthEnable", {}),
  authCall("UserGrantRole", { user: "root", role: "root" }),
  ...["r1", "r2", "r3"].map((name) => authCall("RoleAdd", { name })),
  authCall("AuthEnable", {}),
];

/**
 * etcd may keep a permission beside the one that is to replace it: see
 * src/docs/reference/differences.md.
 */
function revocationBefore({ path, fields }: AuthCall): AuthCall | undefined {
  if (!path.endsWith("/RoleGrantPermission")) return undefined;
  const { name: role, perm } = fields as { name: string; perm: object };
  const { key, range_end } = { key: "", range_end: "", ...perm };
  return authCall("RoleRevokePermission", { role, key, range_end });
}

class Side {
  readonly #client: WireClient;
  readonly #tokens = new Map<string, string>();

  constructor(endpoint: string) {
    this.#client = new WireClient(endpoint);
  }

  /** The response as text. A logged-out user logs in again, as clients do. */
  async call(call: AuthCall, caller: string): Promise<string> {
    const request = encodeMessage(call.request, call.fields);
    const send = async (): Promise<string> => {
      const headers = await this.#headersOf(caller);
      const response = call.isStream
        ? await this.#client.first(call.path, request, headers)
        : await this.#client.call(call.path, request, headers);
      return textOf(call, response);
    };
    const first = await send();
    if (!first.includes("invalid auth token") || caller === "!") return first;
    this.#tokens.delete(caller);
    return send();
  }

  close(): void {
    this.#client.close();
  }

  async #headersOf(caller: string): Promise<Readonly<Record<string, string>>> {
    if (caller === "") return {};
    if (caller === "!") return { token: "nobodysTokenAbcd.3" };
    const known = this.#tokens.get(caller) ?? (await this.#logIn(caller));
    return known === "" ? {} : { token: known };
  }

  /** Empty if the login fails. */
  async #logIn(name: string): Promise<string> {
    const request = encodeMessage("AuthenticateRequest", { name, password: name });
    const response = await this.#client.call("/etcdserverpb.Auth/Authenticate", request);
    if (response.kind === "error") return "";
    const { token } = decodeMessage("AuthenticateResponse", response.message);
    this.#tokens.set(name, `${token}`);
    return `${token}`;
  }
}

/** Responses about the server itself are compared only by kind. */
const ownResponses = /Status|Hash|Member|Snapshot/;

function textOf(call: AuthCall, response: WireResponse): string {
  if (response.kind === "error") return `${response.code} ${response.text}`;
  if (ownResponses.test(call.path) && !call.path.includes("AuthStatus")) return "{}";
  const { header, TTL, ...fields } = decodeMessage(call.responseType, response.message);
  const { revision } = (header ?? {}) as { revision?: string };
  if (Array.isArray(fields.leases)) fields.leases.sort((a, b) => (a.ID < b.ID ? -1 : 1));
  if (Array.isArray(fields.keys)) fields.keys = fields.keys.map((key) => `${key}`).sort();
  // Go's sort leaves the order of equal keys open.
  if (Array.isArray(fields.perm)) {
    fields.perm = fields.perm.map((one) => JSON.stringify(one)).sort();
  }
  return JSON.stringify({ revision, ...fields });
}

function count(counts: Map<string, number>, label: string): void {
  counts.set(label, (counts.get(label) ?? 0) + 1);
}
