"""Loads a local replica's fleet page in Chromium, and prints the time to first contentful paint.

    python3 tests/peers/first_paint.py PORT
"""

from __future__ import annotations

import pathlib
import statistics
import sys
import tempfile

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
    with tempfile.TemporaryDirectory(prefix="navarch-paint-") as folder:
        programs = Programs(pathlib.Path(folder))
        took: list[float] = []
        try:
            browser = Browser(programs)
            try:
                for _ in range(LOADS):
                    browser.go(url)
                    took.append(browser.run(PAINTED))
            finally:
                browser.send("DELETE", "")
        finally:
            programs.end()
    print(f"first paint of {LOADS} loads: p50 {statistics.median(took):.0f} ms, {min(took):.0f} to {max(took):.0f} ms")


if __name__ == "__main__":
    main()
