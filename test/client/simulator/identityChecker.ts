// Checks that a client reaches another cluster only if its own one has ceased to serve it.
import type { ModelMember, Side } from "./cluster.ts";
import type { Program } from "./program.ts";
import type { World } from "./world.ts";

export class IdentityChecker {
  readonly #world: World;
  /** The members' ends of the connections to the programs' own cluster. */
  readonly #ownSides = new WeakMap<object, Side>();
  /** The connections that a program has dialled, opened or used while it was not served. */
  readonly #excused = new WeakSet<object>();

  constructor(world: World) {
    this.#world = world;
  }

  onDial(program: Program, connection: object): void {
    if (!this.#isServed(program)) this.#excused.add(connection);
  }

  onConnected(program: Program, side: Side): void {
    if (side.member.cluster !== this.#world.routes.stranger) {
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

  onStrangerRequest(program: Program, { connection }: Side): void {
    if (program.hasLeft) return;

    const isExcused = this.#excused.has(connection) || !this.#isServed(program);
    if (isExcused && !this.#world.isObserved) program.hasLeft = true;
    else this.#world.fail("Identity", `${program.name} has been moved to another cluster`);
  }

  /**
   * With one address, only the client's own search dials while its member responds. That search
   * must keep to the cluster even if the member has no quorum.
   */
  #isServed(program: Program): boolean {
    const hasOneAddress = this.#world.routes.urls.length === 1;

    return program.listOpenConnections().some((connection) => {
      const side = this.#ownSides.get(connection);
      if (side === undefined || !side.responds) return false;
      const { member } = side;
      return hasOneAddress ? this.#namesCluster(member) : member.serves && member.keepsUp;
    });
  }

  /** Without a user, only a watch reports the IDs within etcd's services. */
  #namesCluster({ condition }: ModelMember): boolean {
    const { needsLogin, proxy } = this.#world.scenario;
    const needsWatch = needsLogin && proxy !== undefined && proxy.filter !== "forwards";
    return !needsWatch || condition !== "repairing";
  }
}
