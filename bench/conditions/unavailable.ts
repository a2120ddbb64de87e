/** This machine lacks a privilege, a tool or a kernel feature that a condition needs. */
export class Unavailable extends Error {}
