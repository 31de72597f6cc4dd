"""What can be typed after `navarch`, as a list, and whether a build still takes it."""

import re
import subprocess
from collections.abc import Iterator
from pathlib import Path


def run(binary: Path, *arguments: str | Path) -> subprocess.CompletedProcess[str]:
    """Carries out a verb and keeps what it prints."""
    return subprocess.run([binary, *arguments], capture_output=True, text=True, check=False)


def listed(binary: Path, verb: tuple[str, ...] = ()) -> Iterator[str]:
    """Every verb, flag and fixed value, a line each, as one types them, by the help of each verb; after a colon
    what a verb cannot do without, and each flag's default and environment variable."""
    text = run(binary, *verb, "--help").stdout + "\n\n"
    typed = " ".join(["navarch", *verb])
    yield typed
    usage = re.search(r"Usage: (.*?)\n\n", text, re.DOTALL)
    needed = " ".join(re.sub(r"\[[^]]*\]", "", usage[1] if usage else "").split())
    either = r"<[^<>|]+\|(--[\w-]+) <[^>]*>>"
    for flag in re.findall(either, needed):
        yield f"{typed}: needs {flag} or an argument"
    needed = re.sub(either, "", needed)
    one_of = r"<(--[\w-]+)(?: <[^>]*>)?\|(--[\w-]+)(?: <[^>]*>)?>"
    for first, second in re.findall(one_of, needed):
        yield f"{typed}: needs {first} or {second}"
    needed = re.sub(one_of, "", needed)
    for flag in re.findall(r"--[\w-]+", needed):
        yield f"{typed}: needs {flag}"
    unnamed = re.findall(r"<(?!COMMAND)[^>]*>", re.sub(r"--[\w-]+ <[^>]*>", "", needed))
    for number in range(1, len(unnamed) + 1):
        yield f"{typed}: needs argument {number}"
    heading = ""
    for part in re.split(r"\n(?=\S| {2,6}(?:-|<|\[))", text):
        if not part.startswith(" "):
            heading = part.split(":")[0]
        elif heading != "Global options" or not verb:
            yield from argument(typed, " ".join(part.split()))
        elif name := re.search(r"--[\w-]+", part):
            yield f"{typed} {name[0]}"
    commands = re.search(r"\nCommands:\n(.*?)\n\n", text, re.DOTALL)
    for name in re.findall(r"^  (\S+)", commands[1] if commands else "", re.MULTILINE):
        if name != "help":
            yield from listed(binary, (*verb, name))
    for alias in aliases(commands[1] if commands else ""):
        yield f"{typed} {alias}"


def aliases(help_text: str) -> list[str]:
    """The other names of verbs or flags that a part of the help shows."""
    lists = re.findall(r"\[alias(?:es)?:\s([^]]*)\]", help_text)
    return [name for names in lists for name in re.findall(r"[\w-]+", names)]


def argument(typed: str, told: str) -> Iterator[str]:
    """The lines of one flag, or of one argument without a name, by its part of the help."""
    names = re.findall(r"(?<!\S)--?[\w-]+", told.split("<")[0].split("  ")[0])[:2] if told[0] == "-" else []
    for name in names + aliases(told):
        yield f"{typed} {name}"
    flag = f"{names[-1]}=" if names else ""
    values = re.search(r"\[possible values: ([^]]*)\]", told)
    found = values[1].split(", ") if values else re.findall(r" - ([\w-]+):", told)
    for value in found:
        yield f"{typed} {flag}{value}"
    named = names[-1] if names else told.split()[0]
    if default := re.search(r"\[default: ([^] ]*)\]", told):
        yield f"{typed}: {named} is {default[1]} by default"
    if variable := re.search(r"\[env: (\w+)=", told):
        yield f"{typed}: {named} is taken from {variable[1]}"


def broken(binary: Path, before: set[str]) -> Iterator[str]:
    """What a script that was written by that list would stumble over."""
    now = set(listed(binary))
    for line in sorted(before - now):
        typed, colon, told = line.partition(": ")
        if colon:
            # Of a flag that got another name the old one is tried below.
            flag = told.split()[0]
            if flag != "needs" and (flag[0] != "-" or f"{typed} {flag}" in now):
                yield f"{line}, no more"
            continue
        # An old name that is kept stands in no help.
        refusal = run(binary, *typed.split()[1:], "--help").stderr.split("\n")[0]
        if re.search("unexpected argument|unrecognized subcommand|invalid value", refusal):
            yield f"`{typed}`: {refusal}"
    for line in sorted(now - before):
        typed, _, told = line.partition(": ")
        flag = told.removesuffix(" or an argument")
        if flag != told and {f"{typed}: {flag}", f"{typed}: needs argument 1"} & before:
            # Either of the two still does.
            continue
        if told.startswith("needs") and typed in before:
            yield f"{line}, which it did not before"
