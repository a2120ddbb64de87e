// Web application firewalls reject requests without a User-Agent. The header has no version, since
// proxies are not trusted.

export const userAgentHeader = { "user-agent": "quorlet" } as const;
