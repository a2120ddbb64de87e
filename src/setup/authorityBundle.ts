// The CAs and the trust state of a cluster as one value, which an encrypted backup can store so
// that clients keep their credentials after a recovery (docs/internals/enrollment.md).
import type { BundleSource } from "../backup/bundles.ts";
import { StartError } from "../base/startError.ts";
import { parseAddress } from "../net/address.ts";
import type { CertificatePair } from "../net/certificateFiles.ts";
import { computeFingerprint, type PkiDirectory } from "../pki/pkiDirectory.ts";
import { fieldsOf, type Json, parseFields, textField } from "../pki/protocol.ts";
import {
  type AuthorityName,
  authorityNames,
  isTrustState,
  mergeTrust,
  type TrustState,
} from "../pki/trustState.ts";
import { Coordination } from "./autojoin/coordination.ts";
import { LocalMember } from "./localMember.ts";

interface Bundle {
  readonly authorities: Readonly<Record<AuthorityName, CertificatePair>>;
  readonly trust: TrustState;
}

/** A member's data directory, or the coordination port of `autojoin` as HOST:PORT. */
type BundleOrigin =
  { readonly dataDir: string } | { readonly address: string; readonly secretFile: string };

/**
 * The result keeps the revocations of the stored bundle, because the member may have missed some.
 */
export function bundleSource(origin: BundleOrigin): BundleSource {
  const read = createReader(origin);
  return async (stored) => {
    const json = await read();
    const current = checkBundle(json);
    const earlier = stored && decode(stored);
    const bundle = earlier && isSameCluster(current, earlier) ? merge(current, earlier) : current;
    const bytes = Buffer.from(JSON.stringify({ format: 1, ...merge(bundle, bundle) }));
    return { clusterId: textField(json, "clusterId"), bytes };
  };
}

function createReader(origin: BundleOrigin): () => Promise<Json> {
  if ("dataDir" in origin) return () => exportBundle(new LocalMember(origin.dataDir));

  const address = parseAddress(origin.address);
  if (address === undefined) {
    throw new StartError(`the address of autojoin must be HOST:PORT; received ${origin.address}`);
  }

  const coordination = new Coordination(origin.secretFile, address.port);
  coordination.readKey();
  return () => coordination.ask(address.host, "authorities");
}

/** @returns this member's bundle and its cluster ID. */
export async function exportBundle(local: LocalMember): Promise<Json> {
  await local.actionFor("exportAuthorities");
  const found = await local.inspect();
  if (found.kind === "empty") throw new StartError(`${local.dataDir} was emptied`);
  return { format: 1, clusterId: found.marker.clusterId.toString(16), ...bundleIn(local.pki) };
}

/**
 * `install` writes the latest CAs of a cluster and all of its revocations, including those in `pki`
 * itself. Repeating it repairs an interruption.
 *
 * @param stored the bundles, oldest first. The first one selects the cluster, and the bundles of
 *   other clusters are ignored.
 */
export function prepareInstallation(
  pki: PkiDirectory,
  stored: readonly Uint8Array[],
): { readonly peerAuthority: CertificatePair; install(): Promise<void> } | undefined {
  const [first, ...later] = stored.map(decode);
  if (first === undefined) return undefined;

  const own = pki.hasAuthorities ? [bundleIn(pki)] : [];
  if (!own.every((one) => isSameCluster(first, one))) {
    throw new StartError(
      `${pki.path} holds the keys of a different cluster than the backup: use an empty data directory`,
    );
  }

  const { authorities, trust } = [...later, ...own]
    .filter((one) => isSameCluster(first, one))
    .reduce((merged, one) => merge(one, merged), first);
  const install = async (): Promise<void> => {
    // The revocations come first, so that the CAs are never in place without them.
    await pki.saveTrust(trust);
    for (const name of authorityNames) await pki.saveAuthority(name, authorities[name]);
  };
  return { peerAuthority: authorities["peer-ca"], install };
}

/** The trust state is read last, because a rotation in it overrides older CA files. */
const bundleIn = (pki: PkiDirectory): Bundle => ({
  authorities: { "peer-ca": pki.read("peer-ca"), "client-ca": pki.read("client-ca") },
  trust: pki.readTrust(),
});

/** Adds the revocations of `other`, and its CAs if they are newer. No clock affects the result. */
function merge(bundle: Bundle, other: Bundle): Bundle {
  const certificates = other.trust.certificates.filter(({ revoked }) => revoked);
  const trust = mergeTrust(bundle.trust, { ...other.trust, certificates }, 0);
  const { authorities } = trust.rotation === bundle.trust.rotation ? bundle : other;
  return { authorities, trust };
}

/** A rotation keeps the fingerprints of all earlier CAs, so the first CA identifies a cluster. */
function isSameCluster(a: Bundle, b: Bundle): boolean {
  const firstFingerprint = ({ authorities, trust }: Bundle): string =>
    trust.rotation?.formerFingerprints[0] ?? computeFingerprint(authorities["peer-ca"].cert);
  return firstFingerprint(a) === firstFingerprint(b);
}

const decode = (bytes: Uint8Array): Bundle =>
  checkBundle(parseFields(Buffer.from(bytes).toString()));

function checkBundle({ format, authorities, trust }: Json): Bundle {
  const error = new StartError("the CAs of the backup are damaged or have a newer format");
  const requirePair = (name: AuthorityName): CertificatePair => {
    const { cert, key } = fieldsOf(fieldsOf(authorities)[name]);
    if (typeof cert === "string" && typeof key === "string") return { cert, key };
    throw error;
  };

  if (format !== 1 || !isTrustState(trust)) throw error;
  return {
    authorities: { "peer-ca": requirePair("peer-ca"), "client-ca": requirePair("client-ca") },
    trust,
  };
}
