// Finds the variables with which `init` or `join` connects, but which the systemd unit lacks.

export interface Connections {
  readonly usesTunnel: boolean;
  readonly usesProxy: boolean;
}

const issuerVariables = ["NODE_EXTRA_CA_CERTS", "SSL_CERT_FILE", "SSL_CERT_DIR"];

/** @param assignments the text of all places that give the unit variables. */
export const hasVariable = (assignments: string, name: string): boolean =>
  new RegExp(`^[^#\\n]*\\b${name}=`, "im").test(assignments);

export function findMissingVariables(
  shell: NodeJS.ProcessEnv,
  assignments: string,
  { usesTunnel, usesProxy }: Connections,
): readonly string[] {
  const relevant: string[] = [];
  if (usesTunnel || usesProxy) relevant.push(...issuerVariables);
  if (usesProxy) relevant.push("NO_PROXY", "no_proxy");

  return relevant.filter((name) => shell[name] && !hasVariable(assignments, name));
}
