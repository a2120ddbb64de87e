import { Setting } from "../../../src/protocol/http2/frames.ts";
import { setting } from "./rawPeer.ts";

export const mib = 1 << 20;

export const initialWindow = (bytes: number): Buffer => setting(Setting.initialWindowSize, bytes);
