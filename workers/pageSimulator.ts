// Entry of the browser's worker that runs the simulator for the dashboard.
import type { Recording, RunName } from "../src/protocol/inspect/scene.ts";
import { recordSeed } from "../src/simulator/recorder.ts";
import { recordTour } from "../src/simulator/tour.ts";

declare const self: {
  onmessage: (event: { readonly data: RunName }) => void;
  postMessage(recording: Recording): void;
};

self.onmessage = ({ data }) => self.postMessage(data === "tour" ? recordTour() : recordSeed(data));
