// Reads etcd's flags for distributed tracing.

import { parseAddress } from "../../net/address.ts";
import type { TracingSettings } from "../../server/settings.ts";
import type { ServeSettings } from "../settings/settings.ts";

export function readTracing(settings: ServeSettings): TracingSettings | undefined {
  if (!settings.bool("enable-distributed-tracing")) return undefined;

  const samplesPerMillion = settings.integer("distributed-tracing-sampling-rate", [0, 1_000_000]);
  const address = settings.text("distributed-tracing-address");
  const url = collectorUrl(address);
  if (url === undefined) {
    // etcd also starts with an address that it cannot use.
    settings.warnings.push(
      `tracing is off: --distributed-tracing-address must be HOST:PORT or https://HOST:PORT, got "${address}"`,
    );
    return undefined;
  }

  return {
    url,
    serviceName: settings.text("distributed-tracing-service-name"),
    instanceId: settings.text("distributed-tracing-instance-id"),
    samplesPerMillion,
  };
}

/** As in etcd, an address without a scheme does not use TLS. */
function collectorUrl(address: string): string | undefined {
  const [, scheme = "http", rest = ""] =
    /^(?:(https?):\/\/|dns:\/\/\/)?(.*?)\/?$/.exec(address) ?? [];
  return parseAddress(rest) ? `${scheme}://${rest}` : undefined;
}
