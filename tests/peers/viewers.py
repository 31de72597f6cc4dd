"""Simulates browsers that watch a local replica's fleet page, and prints the CPU cost for the replica.

    python3 tests/peers/viewers.py PORT PROCESS VIEWERS SECONDS

PROCESS is the replica's process ID. The baseline is measured first, without viewers, for the same duration.
"""

from __future__ import annotations

import http.client
import os
import pathlib
import re
import statistics
import sys
import threading
import time

# Seconds between requests, matching the web UI's refresh interval.
EVERY = 3.0


def seconds_used(process: int) -> float:
    fields = pathlib.Path(f"/proc/{process}/stat").read_text().rsplit(")", 1)[1].split()
    return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")


def watch(port: int, delay: float, end: float, took: list[float], sizes: list[int]) -> None:
    time.sleep(delay)
    connection, index = http.client.HTTPConnection("127.0.0.1", port), "0"
    while time.monotonic() < end:
        begun = time.monotonic()
        connection.request("GET", "/ui/", headers={"accept": "text/html", "navarch-applied-index": index})
        answer = connection.getresponse()
        body = answer.read()
        took.append(time.monotonic() - begun)
        sizes.append(len(body))
        found = re.search(rb'data-index="(\d+)"', body)
        if answer.status != 200 or not found:
            raise SystemExit(f"{answer.status}: {body[:200]!r}; the replica must answer without a token")
        index = found[1].decode()
        time.sleep(max(0.0, EVERY - took[-1]))


def main() -> None:
    port, process, viewers, seconds = (int(one) for one in sys.argv[1:5])
    before = seconds_used(process)
    time.sleep(seconds)
    alone = seconds_used(process) - before
    took: list[float] = []
    sizes: list[int] = []
    before, end = seconds_used(process), time.monotonic() + seconds
    for one in range(viewers):
        threading.Thread(target=watch, args=(port, EVERY * one / viewers, end, took, sizes), daemon=True).start()
    time.sleep(seconds)
    watched = seconds_used(process) - before
    share = 100 * (watched - alone) / seconds
    print(f"{len(took)} pages of {max(sizes) >> 10} KiB, p50 {statistics.median(took) * 1000:.0f} ms, max {max(took) * 1000:.0f} ms")
    print(f"{viewers} viewers use {share:.1f} % of a core above a baseline of {100 * alone / seconds:.1f} %")


if __name__ == "__main__":
    main()
