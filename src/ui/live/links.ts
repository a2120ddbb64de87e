// Connections to all members, as one channel. The page outlives the member that served it.
import type {
  CallOptions,
  Channel,
  ClientStream,
  Credentials,
  StreamOptions,
  StreamReader,
} from "../../client/connection/channel.ts";
import { memberOrigin } from "../../protocol/inspect/memberOrigin.ts";
import type { ActivitySample, MemberDirectoryEntry } from "../../protocol/inspect/protocol.ts";
import type { Id } from "../../protocol/inspect/scene.ts";
import { chooseLink } from "./chooseLink.ts";
import { type LinkEvents, MemberLink } from "./memberLink.ts";

export class Links implements Channel {
  /** The link to the member that served the page, at the address that the browser has used. */
  readonly home: MemberLink;
  /** The links to the advertised addresses, by the URL of their page. */
  readonly #others = new Map<string, MemberLink>();
  readonly #open: (pageUrl: string) => MemberLink;

  constructor(credentials: Credentials | undefined, events: LinkEvents) {
    // A member without a leader could neither issue a token nor reject the password.
    const issuer = (): MemberLink | undefined => {
      const best = this.best();
      return best.isResponsive && best.sample?.leader !== "0" ? best : undefined;
    };
    this.#open = (pageUrl) => new MemberLink(pageUrl, { credentials, issuer }, events);
    this.home = this.#open(location.href);
  }

  get closed(): boolean {
    return this.home.channel.closed;
  }

  get otherUrls(): readonly string[] {
    return [...this.#others.keys()];
  }

  /** The page of another member that responds. */
  get responsiveUrl(): string | undefined {
    return [...this.#others].find(([, link]) => link.isResponsive)?.[0];
  }

  of(id: Id): MemberLink | undefined {
    const links = this.#all().filter((link) => link.id === id);
    return links.find(({ isResponsive }) => isResponsive) ?? links[0];
  }

  /** The samples of the responsive members. */
  currentSamples(): ActivitySample[] {
    return this.#all().flatMap(({ isResponsive, sample }) =>
      isResponsive && sample ? [sample] : [],
    );
  }

  /** The current sample with the highest applied index. */
  newestSample(): ActivitySample | undefined {
    return this.currentSamples().sort((a, b) => b.raft.applied - a.raft.applied)[0];
  }

  /** The link for a request. */
  best(avoided: readonly Id[] = []): MemberLink {
    return chooseLink(this.#all(), avoided) ?? this.home;
  }

  /**
   * Connects to new members, and leaves those that are gone. The page's own address may be a
   * gateway that changes its member, so that member gets a direct link too.
   */
  follow(directory: readonly MemberDirectoryEntry[], isProxy: boolean): void {
    const urls = isProxy
      ? directory.map(({ id }) => new URL(`members/${id}/`, location.href).href)
      : directory.flatMap(choosePageUrl).filter((url) => new URL(url).origin !== location.origin);

    for (const url of urls) {
      if (!this.#others.has(url)) this.#others.set(url, this.#open(url));
    }

    for (const [url, link] of this.#others) {
      if (urls.includes(url)) continue;
      link.close();
      this.#others.delete(url);
    }
  }

  unary(path: string, message: Uint8Array, options?: CallOptions): Promise<Uint8Array> {
    return this.best().channel.unary(path, message, options);
  }

  stream(path: string, reader: StreamReader, options?: StreamOptions): ClientStream {
    return this.best().channel.stream(path, reader, options);
  }

  logInAgain(): void {
    this.best().channel.logInAgain?.();
  }

  close(): void {
    for (const link of this.#all()) link.close();
  }

  #all(): MemberLink[] {
    return [this.home, ...this.#others.values()];
  }
}

/** Returns at most one URL. A page that was loaded over TLS may only connect over TLS. */
function choosePageUrl({ clientUrls }: MemberDirectoryEntry): string[] {
  return clientUrls
    .flatMap((text) => memberOrigin(text, location.hostname) ?? [])
    .filter(({ protocol }) => protocol === location.protocol || protocol === "https:")
    .slice(0, 1)
    .map(({ origin }) => `${origin}/ui/`);
}
