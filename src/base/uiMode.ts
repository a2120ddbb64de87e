// What the dashboard of a member may do.

export const uiModes = ["off", "read", "write"] as const;
export type UiMode = (typeof uiModes)[number];
