// The members in a ring, with the links between them.
import type { Id, Scene } from "../../protocol/inspect/scene.ts";
import {
  layOutSeats,
  layOutTracks,
  pointAlong,
  type Seat,
  seatRadius,
  type Track,
} from "./geometry.ts";
import { cutsText, describeMemberStatus, isCut } from "./story.ts";
import { cutShare, families, Traffic, type TrafficProps } from "./traffic.tsx";

interface RingProps extends TrafficProps {
  /** If this is given, each member is a button that selects it. */
  readonly choice?: { readonly id: Id | undefined; choose(id: Id): void } | undefined;
}

export function Ring(props: RingProps) {
  const { scene } = props;
  const cuts = cutsText(scene);
  return (
    <>
      <div class="ring">
        <svg
          viewBox="0 0 100 100"
          role="img"
          aria-label={cuts ? `Partition: ${cuts}` : "Links between the members"}
        >
          {layOutTracks(scene).map((track) => (
            <Wire key={`${track.from} ${track.to}`} track={track} scene={scene} />
          ))}
        </svg>
        <Traffic {...props} />
        {layOutSeats(scene).map((seat) => (
          <Member key={seat.member.id} {...props} seat={seat} />
        ))}
      </div>
      <p class="legend" aria-hidden="true">
        {families.toReversed().map((family) => (
          <span key={family}>
            <i class={`mark ${family}`} />
            {family}
          </span>
        ))}
        <span>
          <i class="mark reply" />
          response
        </span>
      </p>
    </>
  );
}

function Wire({ track, scene }: { readonly track: Track; readonly scene: Scene }) {
  const { start, end } = track;
  if (!isCut(scene, track)) return <path d={`M${start.x} ${start.y}L${end.x} ${end.y}`} />;
  const { x, y } = pointAlong(track, cutShare);
  return <path class="cut" d={`M${start.x} ${start.y}L${x} ${y}m-1 -1l2 2m0 -2l-2 2`} />;
}

function Member({ scene, seat: { member, x, y }, choice }: RingProps & { readonly seat: Seat }) {
  const status = describeMemberStatus(member);
  const attributes = {
    class: `seat ${status}`,
    style: { left: `${x}%`, top: `${y}%`, width: `${2 * seatRadius(scene)}%` },
  };
  const caption = (
    <>
      <b title={member.name}>{member.name}</b> <span>{status}</span>{" "}
      {member.raft && <small>term {member.raft.term}</small>}
      {member.indirect && <small>via peers</small>}
    </>
  );

  if (choice === undefined) return <div {...attributes}>{caption}</div>;
  return (
    <button
      type="button"
      {...attributes}
      aria-pressed={choice.id === member.id}
      onClick={() => choice.choose(member.id)}
    >
      {caption}
    </button>
  );
}
