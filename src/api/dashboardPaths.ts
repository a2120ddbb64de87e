// The methods and files of the dashboard. A member routes them without loading its modules.
import { isWrite, type MethodProperties, pathsWhere } from "../protocol/methods.ts";

export const activityPath = "/quorlet.Inspect/Activity";

const selectPaths = (matches: (method: MethodProperties) => boolean): readonly string[] =>
  pathsWhere((method) => method.isForDashboard === true && matches(method));

/** The methods that the page calls, besides Authenticate. */
export const dashboardPaths = {
  reads: selectPaths((method) => !method.isStream && !isWrite(method)),
  writes: selectPaths((method) => !method.isStream && isWrite(method)),
  streams: selectPaths((method) => method.isStream === true),
} as const;

/** The files of the page, besides index.html. */
export const dashboardFiles = ["page.js", "page.css", "simulator.js", "icon.svg"];
