// Buttons that inject and heal faults on the selected member.
import { useState } from "preact/hooks";
import type { Order } from "../../server/inspect/protocol.ts";
import type { Id, Scene, SceneMember } from "../../server/inspect/scene.ts";
import { Confirm, Select } from "../kit/inputs.tsx";
import { Problem } from "../kit/parts.tsx";
import { useAction } from "../kit/tasks.ts";
import type { Session } from "../live/session.ts";

interface FaultProps {
  readonly session: Session;
  readonly scene: Scene;
  readonly member: SceneMember;
  readonly isPast: boolean;
}

export function FaultButtons({
  session,
  scene,
  member: { id: member, name, health },
  isPast,
}: FaultProps) {
  const action = useAction();
  const [chosenPeer, choosePeer] = useState<Id>();
  const peers = scene.members.map(({ id }) => id).filter((id) => id !== member);
  const peer = peers.find((id) => id === chosenPeer) ?? peers[0];
  const nameOf = (id: Id): string => scene.members.find((each) => each.id === id)?.name ?? id;
  const give = (order: Order): void => action.run(() => session.order(order));
  const button = (label: string, order: Order, isPossible = true) => (
    <button type="button" disabled={!isPossible} onClick={() => give(order)}>
      {label}
    </button>
  );
  return (
    <fieldset
      class="faults"
      aria-label={`Faults for ${name}`}
      aria-busy={action.isBusy}
      disabled={isPast}
    >
      <div class="row">
        <b>{name}</b>
        {health === "down"
          ? button("Restart", { kind: "restart", member })
          : button("Kill", { kind: "kill", member })}
        {button("Pause", { kind: "pause", member }, health === "up")}
        {button("Isolate", { kind: "isolate", member }, peer !== undefined)}
        <Confirm key={member} label="Remove" onConfirm={() => give({ kind: "remove", member })} />
      </div>
      {peer !== undefined && (
        <div class="row">
          <Select
            label="Peer"
            value={peer}
            options={peers}
            textOf={(id) => `to ${nameOf(id)}`}
            onInput={choosePeer}
          />
          {button("Partition one way", { kind: "cutOneWay", member, peer })}
          {button("Partition", { kind: "cut", member, peer })}
        </div>
      )}
      <div class="row">
        {button("Heal all", { kind: "mend" })}
        {button("Add member", { kind: "add" })}
      </div>
      <Problem text={action.problem} />
    </fieldset>
  );
}
