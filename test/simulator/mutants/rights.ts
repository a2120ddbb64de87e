// Bugs of who may do what.
import type { Mutant } from "./mutant.ts";

/** No seed has users by itself. Whoever keeps leases knows nothing of them. */
const focus = { features: { userClients: 3 }, load: { leaseClients: 0 } } as const;

export const rightsMutants: readonly Mutant[] = [
  {
    name: "rights are those of before the last change",
    trap: "own",
    file: "src/state/auth/authState.ts",
    find: `    this.#rights.clear();\n`,
    replace: ``,
    focus,
  },
  {
    name: "a call is judged by users and roles that came later",
    trap: "own",
    file: "src/state/auth/access.ts",
    find: `const isOld = authRevision !== undefined && authRevision < this.#state().revision;`,
    replace: `const isOld = false;`,
    focus,
  },
  {
    name: "a watch goes on without the right to it",
    trap: "own",
    file: "src/member/watchDelivery.ts",
    find: `    this.hub.reauthorize();\n`,
    replace: ``,
    focus,
  },
];
