// `quorlet dev -- COMMAND`: runs a program against a temporary cluster.
import { constants } from "node:os";
import { isatty } from "node:tty";
import { spawn } from "cross-spawn";
import type { ClusterOptions } from "../../cluster/clusterOptions.ts";
import type { DevScenario } from "./dev.ts";
import { type DevCluster, startDev } from "./devCluster.ts";

/** The exit codes of a POSIX shell. */
const exitCodes = { notExecutable: 126, notFound: 127, signalBase: 128 };
/**
 * With these variables, clients would discover another cluster, or use TLS, which this one lacks.
 */
const otherCluster =
  /^ETCDCTL_(DISCOVERY_SRV|CACERT|CERT|KEY|INSECURE_TRANSPORT|INSECURE_SKIP_TLS_VERIFY)$/;

/** @returns the exit code of the program. */
export async function runWithCluster(
  options: ClusterOptions,
  scenario: DevScenario,
  print: (line: string) => void,
): Promise<number> {
  const finished = new AbortController();
  const started = await startDev({ ...options, signal: finished.signal }, scenario, print);

  try {
    return await runProgram(scenario.command, buildVariables(started));
  } catch (error) {
    const { code } = Object(error);
    const reason = code === "ENOENT" ? "command not found" : code;
    print(`cannot run ${JSON.stringify(scenario.command[0])}: ${reason}`);
    return code === "ENOENT" ? exitCodes.notFound : exitCodes.notExecutable;
  } finally {
    finished.abort();
    await started.cluster.close();
  }
}

function buildVariables({ cluster, gateway }: DevCluster): NodeJS.ProcessEnv {
  const { endpoints, faults } = cluster;
  const proxies = faults.proxies.all.map((proxy) => [
    `QUORLET_PROXY_${proxy.name.toUpperCase().replaceAll("-", "_")}`,
    proxy.endpoints.join(),
  ]);
  // Without a gateway, this removes an inherited variable, which names another cluster.
  return {
    ETCDCTL_ENDPOINTS: endpoints.join(),
    QUORLET_GATEWAY: gateway,
    ...Object.fromEntries(proxies),
  };
}

function runProgram(
  [program = "", ...args]: readonly string[],
  variables: NodeJS.ProcessEnv,
): Promise<number> {
  const inherited = Object.entries(process.env).filter(([name]) => !otherCluster.test(name));
  const env = { ...Object.fromEntries(inherited), ...variables };

  // The cluster keeps running while the program cleans up.
  for (const signal of ["SIGINT", "SIGTERM", "SIGHUP"] as const) {
    process.on(signal, () => {
      // A terminal sends Ctrl-C to the program too.
      if (signal !== "SIGINT" || !isatty(0)) child.kill(signal);
    });
  }

  // Start it last, so that an early signal cannot leave it running without the cluster.
  const child = spawn(program, args, { env, stdio: "inherit" });
  return new Promise((resolve, reject) => {
    child.on("error", reject);
    child.on("exit", (code, signal) =>
      resolve(signal ? exitCodes.signalBase + constants.signals[signal] : (code ?? 1)),
    );
  });
}
