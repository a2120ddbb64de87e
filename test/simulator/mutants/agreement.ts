// Defects in the comparison of histories and states. Each focus selects one kind of restore.
import type { Focus } from "../../../src/simulator/focus.ts";
import { RestoreKind } from "../../../src/simulator/restores/restores.ts";
import type { Mutant } from "./mutant.ts";

const trap = "own";
const folder = "src/member/agreement";
const focusOn = (restores: number): Focus => ({ faultsUs: 1e6, features: { restores } });
const short: Focus = { faultsUs: 2e6 };
const disks = focusOn(RestoreKind.disks);
const memory = focusOn(RestoreKind.memory);

export const agreementMutants: readonly Mutant[] = [
  {
    name: "histories: the fingerprints of a restore are not compared",
    trap,
    file: `${folder}/comparison.ts`,
    find: `own.fingerprint !== peer.fingerprint`,
    replace: `false`,
    focus: focusOn(RestoreKind.files),
  },
  {
    name: "histories: the terms of committed entries are not compared",
    trap,
    file: `${folder}/comparison.ts`,
    find: `? byTerm : none`,
    replace: `? none : none`,
    focus: disks,
  },
  {
    name: "histories: the terms of uncommitted entries count as a difference",
    trap,
    file: `${folder}/comparison.ts`,
    find: `? byTerm : none`,
    replace: `? byTerm : byTerm`,
  },
  {
    name: "histories: the marks of terms are not compared",
    trap,
    file: `${folder}/comparison.ts`,
    find: `span.mark !== mark`,
    replace: `false`,
    focus: disks,
  },
  {
    name: "histories: the checksums of entries are not compared",
    trap,
    file: `${folder}/comparison.ts`,
    find: `entry.checksum !== checksum`,
    replace: `false`,
    focus: memory,
  },
  {
    name: "histories: a member follows a leader that lacks its committed entries",
    trap,
    file: `${folder}/comparison.ts`,
    find: `own.commit <= leader.last && own.commit < firstIndexWithOtherTerm(own, leader)`,
    replace: `true`,
    focus: disks,
  },
  {
    name: "histories: a resumed leader ignores entries of its term that it lacks",
    trap,
    file: `${folder}/comparison.ts`,
    find: `last > leader.last`,
    replace: `false`,
    focus: memory,
  },
  {
    name: "histories: a new connection is not compared",
    trap,
    file: "src/member/member.ts",
    find: `histories.onConnected(event.peer);`,
    replace: ``,
    focus: memory,
  },
  {
    name: "histories: the terms of compacted entries are not stored",
    trap,
    file: "src/state/apply/appliedTerms.ts",
    find: `this.#hasNewTerm = true;`,
    replace: ``,
    focus: disks,
  },
  {
    name: "histories: the checksum of a differing entry is not stored",
    trap,
    file: "src/state/apply/appliedTerms.ts",
    find: `this.#hasNewChecksum = true;`,
    replace: ``,
    focus: memory,
  },
  {
    name: "histories: an isolated member serves serializable reads",
    trap,
    file: "src/member/admission.ts",
    find: ` || this.#parts.divergence.isIsolated`,
    replace: ``,
    focus: disks,
  },
  {
    name: "histories: a resumed member takes a forgotten batch for a new one",
    trap,
    file: "src/member/turn/pending.ts",
    find: `equalBytes(batch.data, data)`,
    replace: `origin.incarnation === this.#incarnation`,
    focus: memory,
  },
  {
    name: "operator: an import counts as a restore",
    trap,
    file: `${folder}/handshakes.ts`,
    find: `if (this.#context.identity.isImported) return "import";`,
    replace: ``,
    focus: short,
  },
  {
    name: "operator: an empty member votes during a conversion",
    trap,
    file: `${folder}/handshakes.ts`,
    find: `voters.length > 2`,
    replace: `false`,
    focus: short,
  },
  {
    name: "operator: a history with a leader never gives way",
    trap,
    file: `${folder}/verdict.ts`,
    find: `!givesWay(self, peer)`,
    replace: `true`,
    focus: short,
  },
  {
    name: "operator: an unused import stops a later one",
    trap,
    file: `${folder}/verdict.ts`,
    find: `!spares(other, party)`,
    replace: `true`,
    focus: short,
  },
  {
    name: "operator: a host that has returned to an earlier membership keeps serving",
    trap,
    file: `${folder}/historyChecks.ts`,
    find: `theirs.membershipIndex > this.#membershipIndex`,
    replace: `false`,
    focus: short,
  },
  {
    name: "operator: a forced member removes the others for good",
    trap,
    file: `${folder}/verdict.ts`,
    find: `isEmpty || historyId === peer.historyIds[0]`,
    replace: `true`,
    focus: short,
  },
  {
    name: "operator: a peer's log ID is stored before its history is compared",
    trap,
    file: `${folder}/handshakes.ts`,
    find: `histories.onAccepted(id, logId);
        return`,
    replace: `directory.rememberLogId(id, logId);
        return`,
    focus: short,
  },
  {
    name: "operator: a member learns of a restore only from a rejection",
    trap,
    file: `${folder}/verdict.ts`,
    find: `if (peer.standing === undefined) return peer.listing !== "otherLog";`,
    replace: `if (peer.standing === undefined || peer.listing !== "otherLog") return true;`,
    focus: short,
  },
  {
    name: "states: the digest of the leases keeps those that have ended",
    trap,
    file: "src/state/lease/lessor.ts",
    find: `    this.#leases.delete(id);\n    this.#digest ^= leaseDigest(id, ttlSec);`,
    replace: `    this.#leases.delete(id);`,
  },
  {
    name: "states: samples of different indexes are compared",
    trap,
    file: `${folder}/stateChecks.ts`,
    find: `index === own.index`,
    replace: `index >= own.index`,
  },
];
