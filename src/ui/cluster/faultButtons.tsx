// Buttons that inject and heal faults on the selected member.

import { useState } from "preact/hooks";
import { errorMessage } from "../../base/builtins.ts";
import { errUnhealthy } from "../../base/errors.ts";
import type { DashboardAction } from "../../protocol/faultActions.ts";
import type { Id, Scene, SceneMember } from "../../protocol/inspect/scene.ts";
import { explainRefusedChange } from "../drawing/quorum.ts";
import { Button, Select } from "../kit/inputs.tsx";
import { type Parent, Problem } from "../kit/parts.tsx";
import { ask } from "../kit/question.tsx";
import { useAction } from "../kit/tasks.ts";
import type { Session } from "../live/session.ts";

const linkPresets = [
  { label: "40 ms latency", latencyMs: 40, jitterMs: 0, bytesPerSecond: 0 },
  { label: "100 to 300 ms latency", latencyMs: 100, jitterMs: 200, bytesPerSecond: 0 },
  { label: "100 kB/s", latencyMs: 0, jitterMs: 0, bytesPerSecond: 100_000 },
] as const;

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
  const action = useAction("Cluster", member);
  const [chosenPeer, choosePeer] = useState<Id>();
  const [preset, choosePreset] = useState<(typeof linkPresets)[number]>(linkPresets[0]);

  const targets = scene.members.filter((each) => session.hasThread(each)).map(({ id }) => id);
  const isTarget = targets.includes(member);
  const peers = isTarget ? targets.filter((id) => id !== member) : [];
  const peer = peers.find((id) => id === chosenPeer) ?? peers[0];
  const nameOf = (id: Id): string => scene.members.find((each) => each.id === id)?.name ?? id;

  function send(label: string, order: DashboardAction): void {
    const title = "member" in order ? `${label} (${name})` : label;
    action.run(() => sendOrder(session, order), title);
  }

  const button = (label: string, order: DashboardAction, isPossible = true) => (
    <Button isDisabled={!isPossible} onPress={() => send(label, order)}>
      {label}
    </Button>
  );

  async function remove(): Promise<void> {
    const text = `Remove ${name} from the cluster? A removed member cannot return.`;
    if (await ask({ text, verb: "remove" })) send("Remove", { kind: "remove", member });
  }

  return (
    <fieldset
      class="faults"
      aria-label={`Faults for ${name}`}
      aria-busy={action.isBusy}
      disabled={isPast}
    >
      <Group label="Cluster">
        {button("Add member", { kind: "add" })}
        {button("Heal all", { kind: "mend" })}
        <small class="muted">Killed members stay down.</small>
      </Group>
      <Group label={`Member ${name}`}>
        {isTarget ? (
          <>
            {health === "down"
              ? button("Restart", { kind: "restart", member })
              : button("Kill", { kind: "kill", member })}
            {button("Pause", { kind: "pause", member }, health === "up")}
            {button("Isolate", { kind: "isolate", member }, peer !== undefined)}
          </>
        ) : (
          <small class="muted">It does not run in this process.</small>
        )}
        <Button class="danger" onPress={remove}>
          Remove
        </Button>
      </Group>
      {peer !== undefined && (
        <Group label="Network">
          <Select
            label="Peer"
            value={peer}
            options={peers}
            textOf={(id) => `to ${nameOf(id)}`}
            onInput={choosePeer}
          />
          {button("Partition one way", { kind: "cutOneWay", member, peer })}
          {button("Partition", { kind: "cut", member, peer })}
          {button("Flap", { kind: "flap", member, peer, periodMs: 4_000 })}
        </Group>
      )}
      {peer !== undefined && (
        <Group label="Link speed">
          <Select
            label="Link conditions"
            value={preset}
            options={linkPresets}
            textOf={({ label }) => label}
            onInput={choosePreset}
          />
          {button("Slow link", { kind: "slowLink", member, peer, ...preset })}
        </Group>
      )}
      {isTarget && (
        <Group label="Disk">
          {button("Slow disk", { kind: "slowDisk", member, latencyMs: 100 })}
          {button("Hang disk", { kind: "hangDisk", member })}
          {button("Fill disk", { kind: "fillDisk", member })}
        </Group>
      )}
      {!isPast &&
        session.faultDescriptions.map((text) => (
          <small key={text} class="muted">
            {text}
          </small>
        ))}
      <Problem text={action.problem} />
    </fieldset>
  );
}

async function sendOrder(session: Session, order: DashboardAction): Promise<void> {
  try {
    await session.order(order);
  } catch (cause) {
    const scene = session.history.scenes.value.at(-1);
    if (scene === undefined || errorMessage(cause) !== errUnhealthy.message) throw cause;
    throw new Error(explainRefusedChange(scene), { cause });
  }
}

function Group({ label, children }: Parent & { readonly label: string }) {
  return (
    <fieldset>
      <legend>{label}</legend>
      <div class="row">{children}</div>
    </fieldset>
  );
}
