#!/usr/bin/env python3
"""Generates the reference pages in docs/ from the binary in NAVARCH. With --check, fails if one is outdated."""

from __future__ import annotations

import json
import os
import re
import subprocess
import sys
from collections.abc import Iterable
from pathlib import Path
from typing import Any

ROOT = Path(__file__).resolve().parents[1]
PROGRAM = os.environ.get("NAVARCH", "target/debug/navarch")


def output(*arguments: str) -> str:
    return subprocess.run([PROGRAM, *arguments], env={"COLUMNS": "2000"}, stdin=subprocess.DEVNULL, capture_output=True, text=True, check=True).stdout


def table(headings: list[str], rows: Iterable[Iterable[str]]) -> str:
    lines = ["| " + " | ".join(cell.replace("|", "\\|") for cell in row) + " |\n" for row in rows]
    return f"| {' | '.join(headings)} |\n|{'---|' * len(headings)}\n{''.join(lines)}\n" if lines else ""


def entries(text: str, heading: str) -> list[tuple[str, str]]:
    """Returns the names and descriptions in the sections of a help text whose heading matches."""
    sections = "\n".join(re.findall(rf"^(?:{heading}):\n((?: .*\n)+)", text, re.MULTILINE))
    pairs = [re.split(r"\s{2,}", line.strip() + "  ", maxsplit=1) for line in re.sub(r"\n {8,}", "  ", sections).splitlines() if line]
    return [(name, " ".join(meaning.split())) for name, meaning in pairs if name not in ("help", "-h, --help")]


def flags(text: str, heading: str) -> str:
    return table(["Argument", "Meaning"], ((f"`{name}`", meaning) for name, meaning in entries(text, heading)))


def commands(path: list[str], first_names: dict[str, str], description: str = "") -> str:
    text, name = output(*path, "-h"), " ".join(["navarch", *path])
    own = flags(text, r"(?!Commands|Global).*")
    first = first_names.setdefault(own, name) if own.count("\n") > 5 else name
    summary = " ".join(text.split("\n\n")[0].split()).rstrip(".")
    summary += "".join(f". Alias: `{alias}`" for alias in re.findall(r"\[alias(?:es)?: (.*?)]", description))
    page = f"{'#' * (len(path) + 1)} {name}\n\n{summary}.\n\n" + (own if first == name else f"It has the arguments of `{first}`.\n\n")
    if not path:
        page = "[Command line](cli.md) explains selectors, output and exit codes. Every command has these flags:\n\n" + flags(output("version", "-h"), "Global options")
    return page + "".join(commands([*path, verb], first_names, about) for verb, about in entries(text, r"Commands|\w.* commands"))


def kind(schema: dict[str, Any]) -> str:
    if "$ref" in schema:
        name = schema["$ref"].rpartition("/")[2]
        return f"[{name}](#{name})"
    if "anyOf" in schema:
        return " or ".join(map(kind, schema["anyOf"]))
    if "enum" in schema:
        return ", ".join(f"`{word}`" for word in schema["enum"] if word)
    return schema.get("title") or (f"list of {kind(schema['items'])}" if "items" in schema else f"map of {kind(schema['additionalProperties'])}")


def keys() -> str:
    page = "[Configuration](configuration.md) explains how to change these settings.\n\n"
    for name, block in sorted(json.loads(output("config", "schema"))["$defs"].items(), key=lambda item: item[1]["x-order"]):
        own = {key: one for key, one in block["properties"].items() if one["x-block"] == name}
        shared = {one["x-block"] for one in block["properties"].values()} - {name}
        page += f"## {name}\n\n{block['description']}" + "".join(f" It also has the keys of [{other}](#{other})." for other in sorted(shared)) + "\n\n"
        notes = dict.fromkeys(block["required"], "**Required.** ")
        for key in block.get("else", {}).get("required", []):
            notes[key] = f"**Required** without `{block['if']['required'][0]}`. "
        rows = ((f"`{key}`", kind(one), notes.get(key, "") + one["description"]) for key, one in own.items())
        page += table(["Key", "Type", "Meaning"], rows)
    return page


def methods() -> str:
    page = "[API](api.md) explains how to call these methods. The streams `WatchEvents` and `SaveSnapshot` are in the proto files.\n\n"
    operations = [one["post"] for one in json.loads(output("openapi"))["paths"].values()]
    for service in sorted({one["tags"][0] for one in operations}):
        rows = ((f"`{one['operationId']}`", one["x-role"], one["description"]) for one in operations if service in one["tags"])
        page += f"## {service}\n\n" + table(["Method", "Least role", "Notes"], rows)
    kinds = re.findall(r'((?: */// .*\n)+) *\w+ = "([a-z-]+)";', (ROOT / "src/fleet/event.rs").read_text())
    assert len(kinds) > 50, "the event kinds were not found"
    return page + "## Event kinds\n\n" + table(["Kind", "Meaning"], sorted((f"`{name}`", " ".join(text.replace("///", "").split())) for text, name in kinds))


def main() -> None:
    for name, title, body in (("commands", "Commands", commands([], {})), ("configuration-keys", "Configuration keys", keys()), ("api-methods", "API methods and events", methods())):
        path, text = ROOT / f"docs/{name}.md", f"# {title}\n\n<!-- Generated by tests/reference_pages.py. -->\n\n{body.rstrip()}\n"
        if "--check" not in sys.argv:
            path.write_text(text)
        elif path.read_text() != text:
            sys.exit(f"docs/{name}.md is outdated; run tests/reference_pages.py")


if __name__ == "__main__":
    main()
