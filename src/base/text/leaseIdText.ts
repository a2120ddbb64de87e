// Formats a lease ID as etcdctl prints it.

export const leaseIdText = (id: bigint): string =>
  BigInt.asUintN(64, id).toString(16).padStart(16, "0");
