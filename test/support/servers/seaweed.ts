// A real S3 server on this machine: SeaweedFS, from the program $QUORLET_WEED or `weed` on the
// path.
import { spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { freePorts } from "../../../bench/harness/ports.ts";
import { tempDir } from "../../../bench/harness/tempDir.ts";
import { S3Bucket } from "../../../src/backup/destination/s3Bucket.ts";
import { parseS3Settings } from "../../../src/backup/destination/s3Settings.ts";
import type { Issued } from "../certificates.ts";
import { retryTransient } from "../turns.ts";

const program = process.env.QUORLET_WEED ?? "weed";
export const noSeaweedReason = "no SeaweedFS in $QUORLET_WEED or on the path";
export const hasSeaweed = (): boolean => spawnSync(program, ["version"]).status === 0;

export interface Seaweed {
  /** The variables that give access to the bucket `backups` over HTTP. */
  readonly environment: Readonly<Record<string, string>>;
  /** Serves only if a certificate was given. */
  readonly httpsUrl: string;
  stop(): Promise<void>;
}

/**
 * SeaweedFS delays some writes during its first 15 seconds.
 * @param s3Address the address of this machine at which it serves S3.
 */
export async function startSeaweed(tls?: Issued, s3Address = "127.0.0.1"): Promise<Seaweed> {
  const folder = tempDir();
  const accessKeyId = "test-key";
  const secretAccessKey = "test-secret";
  const credentials = [{ accessKey: accessKeyId, secretKey: secretAccessKey }];
  const identities = [{ name: "test", credentials, actions: ["Admin"] }];
  writeFileSync(join(folder, "s3.json"), JSON.stringify({ identities }));
  const [httpsPort, ...ports] = await freePorts(9);
  const portFlags = ["s3", "master", "volume", "filer"]
    .flatMap((name) => [`-${name}.port`, `-${name}.port.grpc`])
    .map((flag, index) => `${flag}=${ports[index]}`);
  const args = [
    ..."server -s3 -ip=127.0.0.1 -ip.bind=127.0.0.1 -master.telemetry=false".split(" "),
    ..."-dir=. -s3.config=s3.json -s3.port.iceberg=0 -master.peers=none".split(" "),
    ..."-s3.localSocket=s3.sock -filer.localSocket=filer.sock".split(" "),
    ..."-master.volumeSizeLimitMB=1024 -volume.max=32 -volume.minFreeSpace=0".split(" "),
    `-s3.ip.bind=${s3Address}`,
    ...portFlags,
    ...(tls
      ? [`-s3.port.https=${httpsPort}`, `-s3.cert.file=${tls.cert}`, `-s3.key.file=${tls.key}`]
      : []),
  ];
  // Its log files go to the temporary directory.
  const env = { ...process.env, TMPDIR: folder };
  const child = spawn(program, args, { cwd: folder, env, stdio: "ignore" });
  const exited = once(child, "exit");
  process.once("exit", () => child.kill("SIGKILL"));
  const stop = async (): Promise<void> => {
    child.kill("SIGKILL");
    await exited;
  };
  const url = `http://${s3Address}:${ports[0]}`;
  const environment = {
    AWS_ENDPOINT_URL: url,
    AWS_ACCESS_KEY_ID: accessKeyId,
    AWS_SECRET_ACCESS_KEY: secretAccessKey,
    AWS_EC2_METADATA_DISABLED: "true",
  };
  const bucket = await S3Bucket.create(parseS3Settings("s3://backups", environment), {
    write: true,
  });
  await retryTransient(async () => {
    // SeaweedFS creates the bucket at an administrator's first write.
    await bucket.put("ready", Buffer.from("x"));
  }, "SeaweedFS stores an object").catch(async (error: unknown) => {
    await stop();
    throw error;
  });
  return { environment, httpsUrl: `https://${s3Address}:${httpsPort}`, stop };
}
