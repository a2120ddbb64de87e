// Loads the JWT, X.509 and YAML libraries at first use, so that a process that does not need one
// neither reads nor parses it.
import { loadPackage } from "../base/loadPackage.ts";

type X509Library = typeof import("@peculiar/asn1-schema") &
  typeof import("@peculiar/asn1-x509") &
  typeof import("asn1");

export const loadJwt = (): typeof import("fast-jwt") => loadPackage("fast-jwt");

export const loadYaml = (): typeof import("yaml") => loadPackage("yaml");

export const loadX509 = (): X509Library =>
  Object.assign({}, ...["@peculiar/asn1-schema", "@peculiar/asn1-x509", "asn1"].map(loadPackage));
