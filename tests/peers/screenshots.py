"""Makes docs/fleet.png from the fleet of `navarch dev`. With FOLDER, saves every page there instead, light and dark.

    NAVARCH=target/debug/navarch target/peers/bin/python tests/peers/screenshots.py [FOLDER]
"""

from __future__ import annotations

import pathlib
import sys

from chromium import ENTER, Browser
from dev_group import ROOT, TOKEN, DevGroup, default_fleet
from programs import Programs, wait_for


def save_all(group: DevGroup, browser: Browser, node: str, folder: pathlib.Path) -> None:
    def save(name: str) -> None:
        for scheme, width in (("dark", 390), ("dark", 1400), ("light", 1400)):
            browser.picture(folder / f"{name}-{scheme}-{width}.png", width, scheme)

    folder.mkdir(parents=True, exist_ok=True)
    group.expect("rollout start --pool batch --action reboot --yes")
    for path in (f"node?id={node}", "", "operations", "incidents", "reliability", "pool?name=training", "journal", "replicas", "config", "sign-in", "nodes"):
        browser.go(f"{group.url}/ui/{path}")
        save(path.partition("?")[0] or "fleet")
    browser.go(f"{group.url}/ui/nodes?pool=serving")
    browser.click("option[value=replace]")
    browser.click("[value=matching]")
    save("review")


def main() -> None:
    with Programs.temporary() as programs:
        group, browser = default_fleet(programs), Browser(programs)
        try:
            browser.go(f"{group.url}/ui/")
            browser.click("[name=token]")
            browser.press(TOKEN + ENTER)
            wait_for("the utilization", lambda: browser.text("#machines").count("% utilization") >= 3)
            cordoned = group.expect("list --pool serving -o name").split()[0]
            group.page(f"/ui/node?id={cordoned}", "do=cordon&reason=Fan+noise")
            node = group.expect("dev inject xid -o name")
            group.wait("events --since 0", "spare-activated")
            if sys.argv[1:]:
                save_all(group, browser, node, pathlib.Path(sys.argv[1]))
            else:
                browser.go(f"{group.url}/ui/")
                browser.picture(ROOT / "docs/fleet.png", 1400, "light")
        finally:
            browser.send("DELETE", "")


if __name__ == "__main__":
    main()
