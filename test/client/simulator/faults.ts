// Injects the fault of an episode.
import { stopMs } from "./cluster.ts";
import type { Program } from "./program.ts";
import type { Episode, Restore } from "./scenario.ts";
import type { World } from "./world.ts";

/** Another cluster takes an address this long after its member has ended. */
export const replacementMs = 1_500;

type Heal = () => void;

const nothing: Heal = () => {};

/** @returns a function that ends the fault. */
export function injectFault(world: World, episode: Episode, programs: readonly Program[]): Heal {
  const { routes, time } = world;
  const { cluster } = routes;
  const { fault, victim } = episode;
  const member = cluster.memberAt(victim);

  switch (fault) {
    case "none":
      return nothing;

    case "reset":
      routes.resetConnections();
      return nothing;

    case "alarm":
      cluster.hasAlarm = true;
      return () => {
        cluster.hasAlarm = false;
      };

    case "slowCommits":
      cluster.commitMs = episode.commitMs;
      return () => {
        cluster.commitMs = 0;
      };

    case "slowLeaderLink":
      for (const { farLink } of programs) farLink.bytesPerMs = 50;
      return () => {
        for (const { farLink } of programs) farLink.bytesPerMs = episode.bytesPerMs;
      };

    case "stuck":
      member.isStuck = true;
      cluster.setConditions([member], "behind");
      return () => {
        member.isStuck = false;
        cluster.setConditions([member], "healthy");
      };

    case "vanished": {
      const sides = [...member.sides].filter(({ owner }) => world.isProgram(owner));
      for (const side of sides) side.setVanished(true);
      return () => {
        for (const side of sides) side.setVanished(false);
      };
    }

    case "quorumLost":
    case "allDisksFull": {
      const victims = cluster.members.filter((one) => one !== member || fault === "allDisksFull");
      const condition = fault === "quorumLost" ? "killed" : "diskFull";
      cluster.setConditions(victims, condition);
      return () => cluster.setConditions(victims, "healthy");
    }

    case "outage":
      routes.leadsToOtherCluster = true;
      cluster.setConditions(cluster.members, "killed");
      return () => {
        routes.leadsToOtherCluster = false;
        cluster.setConditions(cluster.members, "healthy");
      };

    case "restored":
    case "restoredAfterSilence":
    case "restoredInPart":
    case "restoredBesideFormer":
      return restore(world, fault, victim);

    default: {
      routes.leadsToOtherCluster = world.scenario.hasStrayMember;
      cluster.setConditions([member], fault === "replaced" ? "killed" : fault);
      const next = time.after(fault === "stopping" ? stopMs : replacementMs, () => {
        if (fault === "stopping") cluster.setConditions([member], "killed");
        if (fault === "replaced") routes.setHost(victim, routes.otherCluster.memberAt(victim));
      });

      return () => {
        next.run = undefined;
        routes.leadsToOtherCluster = false;
        if (fault === "stopping") cluster.setConditions([member], "killed");
        if (fault === "replaced") routes.resetStrayConnections(victim);
        routes.setHost(victim, member);
        cluster.setConditions([member], "healthy");
      };
    }
  }
}

function restore({ routes, time, pauseMs }: World, fault: Restore, victim: number): Heal {
  const former = routes.cluster;
  const restored = routes.restoreCluster();
  const isPartial = fault === "restoredInPart" || fault === "restoredBesideFormer";
  former.setConditions(former.members, fault === "restoredAfterSilence" ? "frozen" : "killed");
  restored.setConditions(restored.members, "killed");

  const start = (index: number): void => {
    restored.setConditions([restored.memberAt(index)], "healthy");
    routes.setHost(index, restored.memberAt(index));
  };
  time.after(replacementMs, () => {
    for (const index of restored.members.keys()) {
      if (!isPartial || index !== victim) start(index);
    }
    if (fault !== "restoredBesideFormer") return;
    former.setConditions([former.memberAt(victim)], "healthy");
    time.every(pauseMs, () => former.publish(0));
  });

  return () => {
    former.setConditions(former.members, "killed");
    if (isPartial) start(victim);
  };
}
