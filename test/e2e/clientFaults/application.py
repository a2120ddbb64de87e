"""An application with Python's etcd3 client: it writes, watches a key and renews a lease.

Arguments: HOST:PORT CREDENTIALS-DIRECTORY LEASE-TTL
"""
import itertools
import os
import sys
import threading
import time

import etcd3

host, port = sys.argv[1].split(":")
credentials = sys.argv[2]
client = etcd3.client(
    host=host,
    port=int(port),
    ca_cert=f"{credentials}/ca.crt",
    cert_cert=f"{credentials}/client.crt",
    cert_key=f"{credentials}/client.key",
    timeout=5,
)


def report(line):
    os.write(1, f"{line}\n".encode())


def write():
    for number in itertools.count(1):
        try:
            response = client.put(f"python/{number}", "")
            report(f"write python/{number} {response.header.member_id}")
        except Exception:
            pass
        time.sleep(0.05)


def watch():
    """The library does not resume a watch, so the application continues after its last event."""
    options = {}
    while True:
        try:
            events, _ = client.watch("news", **options)
            for event in events:
                report(f"event {event.mod_revision} {event.version}")
                options = {"start_revision": event.mod_revision + 1}
        except Exception:
            time.sleep(0.1)


def renew(lease):
    while True:
        try:
            if lease.refresh()[0].TTL <= 0:
                sys.exit("the lease has expired")
        except Exception:
            pass
        time.sleep(1)


lease = client.lease(int(sys.argv[3]))
client.put("lease/python", "", lease=lease)
for task in (write, watch):
    threading.Thread(target=task, daemon=True).start()
renew(lease)
