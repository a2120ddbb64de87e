// The three hosts of a trial, with a cluster of `init` and `join`. The clients run beside the driver.
import assert from "node:assert/strict";
import { join } from "node:path";
import { formCluster } from "../../../bench/harness/formCluster.ts";
import { tempDir } from "../../../bench/harness/tempDir.ts";
import type { Client } from "../../../src/client/client.ts";
import { connect } from "../../../src/client/connect.ts";
import { ready, SetupHost, succeeds } from "../../support/servers/setupHost.ts";
import { retryTransient } from "../../support/turns.ts";
import type { Lab } from "../hosts/lab.ts";
import { NameServer } from "./nameServer.ts";

/** A name with the addresses of all hosts. */
export const clusterName = "cluster.quorlet.test";

export class Host extends SetupHost {
  readonly number: number;
  readonly address: string;

  constructor(lab: Lab, number: number) {
    super(lab.on(number, []));
    this.number = number;
    this.address = lab.address(number);
  }

  get memberName(): string {
    return `h${this.number}`;
  }

  get dnsName(): string {
    return `${this.memberName}.quorlet.test`;
  }

  /** The peer port accepts a tunnel itself, so no proxy stands in front of it. */
  get tunnelUrl(): string {
    return `http://${this.address}:2380/quorlet`;
  }

  startMember(args: readonly string[]) {
    return ready(this.launch([...args, `--data-dir=${this.dataDir}`]));
  }
}

export class TrialSite {
  readonly lab: Lab;
  readonly names = new NameServer();
  /** The host that the fault hits. */
  readonly victim: Host;
  readonly healthyHosts: readonly [Host, Host];
  /** The commands and servers that run beside the clients. */
  readonly outside = new SetupHost();
  readonly credentials = join(tempDir(), "root");
  readonly tlsFiles = {
    caFile: join(this.credentials, "ca.crt"),
    certFile: join(this.credentials, "client.crt"),
    keyFile: join(this.credentials, "client.key"),
  };

  constructor(lab: Lab) {
    this.lab = lab;
    this.victim = new Host(lab, 1);
    this.healthyHosts = [new Host(lab, 2), new Host(lab, 3)];
  }

  get hosts(): readonly Host[] {
    return [this.victim, ...this.healthyHosts];
  }

  get tlsFlags(): readonly string[] {
    const { caFile, certFile, keyFile } = this.tlsFiles;
    return [`--cacert=${caFile}`, `--cert=${certFile}`, `--key=${keyFile}`];
  }

  async start({ hasTunnels }: { readonly hasTunnels: boolean }): Promise<void> {
    for (const { dnsName, address } of this.hosts) this.names.addresses.set(dnsName, [address]);
    const addresses = this.hosts.map(({ address }) => address);
    this.names.addresses.set(clusterName, addresses);
    await this.names.start();

    const flagsFor = (host: Host): string[] => {
      const names = `--tls-san=${host.dnsName},${clusterName}`;
      const flags = [`--name=${host.memberName}`, `--advertise=${host.address}`, names];
      if (hasTunnels) flags.push(`--tunnel=${host.tunnelUrl}`);
      return flags;
    };
    await formCluster([this.victim, ...this.healthyHosts], (host, command) =>
      host.startMember([...command, ...flagsFor(host)]),
    );
    await succeeds(this.victim.quorlet(["credentials", "root", `--out=${this.credentials}`]));
  }

  /** Connects directly to the members that the fault does not hit. */
  connectToHealthy(): Client {
    const endpoints = this.healthyHosts.map(({ address }) => `${address}:2379`);
    return connect(endpoints, { tls: this.tlsFiles });
  }

  /** Waits until all members vote, and this one leads. */
  async makeLeader(host: Host): Promise<void> {
    await retryTransient(async () => {
      const list = await succeeds(this.victim.quorlet(["member", "list"]));
      assert.equal(list.match(/, false$/gm)?.length, 3, list);
      await succeeds(host.quorlet(["move-leader", host.memberName, ...this.#allEndpoints]));
    }, `${host.memberName} leads three voters`);
  }

  get #allEndpoints(): readonly string[] {
    return [`--endpoints=${this.hosts.map(({ address }) => `https://${address}:2379`)}`];
  }
}
