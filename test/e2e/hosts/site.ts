// Where hosts are: networks of their own where they may be made, else addresses of this one.
export interface Site extends AsyncDisposable {
  /** Hosts, numbered from 1. */
  readonly count: number;
  /** The client host:port of a member on this host, which faults do not affect. */
  endpoint(host: number): string;
  /** Where a member on this host listens for others. */
  peerListenUrl(host: number): string;
  /** Where others call it. */
  peerUrl(host: number): string;
  /** A command line that runs `args` on this host, in the very process that is started. */
  on(host: number, args: readonly string[]): readonly string[];
  /** What `from` says to `to` is lost from now on. */
  cut(from: number, to: number): Promise<void>;
  /** So many of the packets that this host sends are lost. */
  lose(from: number, percent: number): Promise<void>;
  /** Delays the packets to this host. @returns false if that is unsupported. */
  delay(host: number, ms: number): Promise<boolean>;
  /** Every link is whole again. */
  heal(): Promise<void>;
}
