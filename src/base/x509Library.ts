// Loads the parsers of certificates at first use.
import { loadPackage } from "./loadPackage.ts";

type X509Library = typeof import("@peculiar/asn1-schema") &
  typeof import("@peculiar/asn1-x509") &
  typeof import("asn1");

const packages = ["@peculiar/asn1-schema", "@peculiar/asn1-x509", "asn1"];
let x509: X509Library | undefined;

export function loadX509(): X509Library {
  x509 ??= Object.assign({}, ...packages.map(loadPackage)) as X509Library;
  return x509;
}
