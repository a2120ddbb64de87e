// Checks that a client reaches another cluster only if its own one has ceased to serve it.
import type { MemberConnection } from "../../../src/client/connection/memberConnection.ts";
import type { ModelMember, Side } from "./cluster.ts";
import type { Program } from "./program.ts";
import type { World } from "./world.ts";

export class IdentityChecker {
  readonly #world: World;
  /** The members' ends of the connections to the programs' own cluster. */
  readonly #ownSides = new WeakMap<object, Side>();
  /** The connections that a program has dialled, opened or used while it was not served. */
  readonly #excused = new WeakSet<object>();
  /** Whether the client may have taken a long message for silence. */
  readonly #hadSlowMessages: () => boolean;

  constructor(world: World, hadSlowMessages: () => boolean) {
    this.#world = world;
    this.#hadSlowMessages = hadSlowMessages;
  }

  onDial(program: Program, connection: object): void {
    if (!this.#isServed(program)) this.#excused.add(connection);

    // The client dials at a silence, and has just stopped waiting for its pending comparisons.
    const open = program.listOpenConnections();
    if (!open.some((one) => this.#mayBeTransferring(one))) return;
    for (const one of open) this.#excused.add(one);
  }

  onConnected(program: Program, side: Side): void {
    if (side.member.cluster !== this.#world.routes.otherCluster) {
      this.#ownSides.set(side.connection, side);
    } else if (!this.#isServed(program)) {
      this.#excused.add(side.connection);
    }
  }

  onRefused(program: Program, refused: object): void {
    const isOwn = (connection: object): boolean =>
      this.#ownSides.get(connection)?.member.cluster === this.#world.routes.cluster;

    if (!program.hasLeft && isOwn(refused) && program.listOpenConnections().every(isOwn)) {
      this.#world.fail("Identity", `${program.name} has refused the cluster that it uses`);
    }
  }

  onStrayRequest(program: Program, { connection }: Side): void {
    if (program.hasLeft) return;

    const isExcused = this.#excused.has(connection) || !this.#isServed(program);
    if (isExcused && !this.#world.isObserved) program.hasLeft = true;
    else this.#world.fail("Identity", `${program.name} has been moved to another cluster`);
  }

  /** The client cannot tell such a connection to its own cluster from one to a frozen member. */
  #mayBeTransferring(connection: MemberConnection): boolean {
    return connection.isSilent && this.#ownSides.has(connection) && this.#hadSlowMessages();
  }

  /**
   * With one address, only the client's own search dials while its member responds. That search
   * must keep to the cluster even if the member has no quorum.
   */
  #isServed(program: Program): boolean {
    const hasOneAddress = this.#world.routes.urls.length === 1;

    return program.listUsableConnections().some((connection) => {
      const side = this.#ownSides.get(connection);
      if (side === undefined || !side.responds || this.#mayBeTransferring(connection)) return false;

      const { member } = side;
      return hasOneAddress ? this.#namesCluster(member, program) : member.serves && member.keepsUp;
    });
  }

  /**
   * Without a user, an earlier release reports its IDs on a WebSocket or within etcd's services only
   * in a watch.
   */
  #namesCluster({ condition }: ModelMember, { settings }: Program): boolean {
    const { needsLogin, proxy, release } = this.#world.scenario;
    const blocksOtherPaths = proxy !== undefined && proxy.filter !== "forwards";
    const lacksHello = blocksOtherPaths || settings.platform !== "grpc";
    const needsWatch = needsLogin && release !== "current" && lacksHello;
    return !needsWatch || condition !== "repairing";
  }
}
