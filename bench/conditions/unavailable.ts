/**
 * This machine cannot create a condition, because it lacks a privilege, a tool or a kernel feature.
 */
export class Unavailable extends Error {}
