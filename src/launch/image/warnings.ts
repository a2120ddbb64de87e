// Warns about defaults that have an unexpected effect in a container.

const unreachable = "only on localhost, which published ports and other containers cannot reach";

export const memberOnLoopback = `the member listens ${unreachable}: pass --listen-client-urls http://0.0.0.0:2379 and --advertise-client-urls http://HOST:2379`;

export const devOnLoopback = `the members listen ${unreachable}: pass --host 0.0.0.0, and --ui write for the dashboard`;
