// Recognizes the requests of pages that have the member's own origin, also behind a reverse proxy.
// A page of another origin cannot make a browser send any of the headers that are used here.

/** @param header looks up a header by its name in lower case. */
export function isOwnOrigin(origin: string, header: (name: string) => string | undefined): boolean {
  // Browsers send this only to https URLs and to localhost.
  if (header("sec-fetch-site") === "same-origin") return true;
  if (!URL.canParse(origin)) return false;

  const { protocol, host } = new URL(origin);
  // In a chain of proxies, the first entry is the one that the browser has asked for.
  const requested = [
    header("host"),
    header("x-forwarded-host")?.split(",", 1)[0]?.trim(),
    /^(?:[^,]*;)?\s*host="?([^";,]+)/i.exec(header("forwarded") ?? "")?.[1],
  ];

  // A proxy may have ended TLS, so the scheme only determines the default port.
  return requested.some((name) => {
    const url = `${protocol}//${name}`;
    return name !== undefined && URL.canParse(url) && new URL(url).host === host;
  });
}
