"""Loads a local replica's fleet page in Chromium, and prints the time to first contentful paint.

    python3 tests/peers/first_paint.py PORT
"""

from __future__ import annotations

import statistics
import sys

from chromium import Browser
from programs import Programs

LOADS = 9
PAINTED = """
return new Promise(done => new PerformanceObserver(list => {
    for (const entry of list.getEntriesByName('first-contentful-paint')) done(entry.startTime)
}).observe({type: 'paint', buffered: true}))
"""


def main() -> None:
    url = f"http://127.0.0.1:{int(sys.argv[1])}/ui/"
    with Programs.temporary("navarch-paint-") as programs:
        took: list[float] = []
        browser = Browser(programs)
        try:
            for _ in range(LOADS):
                browser.go(url)
                took.append(browser.run(PAINTED))
        finally:
            browser.send("DELETE", "")
    print(f"first paint of {LOADS} loads: p50 {statistics.median(took):.0f} ms, {min(took):.0f} to {max(took):.0f} ms")


if __name__ == "__main__":
    main()
