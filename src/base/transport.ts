// How members exchange frames: over MessagePorts, or over WebSockets.

export const transports = ["port", "ws"] as const;
export type Transport = (typeof transports)[number];
