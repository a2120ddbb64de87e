// The methods with which the clients of a cluster from `init` obtain and manage certificates. Their
// messages are JSON.
//
//   Authorities  {}                                              { ca, fingerprints, endpoints, nowMs }
//   Renew        { publicKey, proof }                            { cert, ca, endpoints }
//   Issue        { publicKey, proof, name, ttlMs, isRenewable }  the same, and { isUnknownUser }
//   List         { name? }                                       as the operation credentials-list
//   Revoke       { target }                                      as the operation credentials-revoke

export type CredentialsMethod = "Authorities" | "Renew" | "Issue" | "List" | "Revoke";

export const credentialsPath = (method: CredentialsMethod): string =>
  `/quorlet.Credentials/${method}`;

/**
 * `proof` is the signature of these bytes by the key of the connection's certificate, in base64.
 * The clients of a proxy therefore cannot obtain a certificate through the proxy's own.
 */
export const provenBytes = (publicKey: string): Uint8Array =>
  new TextEncoder().encode(`quorlet credentials\n${publicKey}`);
