"""Lists the CLI's verbs and flags, and checks that a build still accepts those of a release."""

import re
import subprocess
from collections.abc import Iterator
from pathlib import Path


def run(binary: Path, *arguments: str | Path) -> subprocess.CompletedProcess[str]:
    """Runs a CLI command and captures its output."""
    return subprocess.run([binary, *arguments], capture_output=True, text=True, check=False)


def listed(binary: Path, verb: tuple[str, ...] = ()) -> Iterator[str]:
    """Yields one line for each verb, flag and enumerated value in the help output. Lines with a colon
    describe required arguments, defaults and environment variables.
    """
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
    commands = "\n".join(re.findall(r"^(?:Commands|\w[\w ]* commands):\n(.*?)\n\n", text, re.DOTALL | re.MULTILINE))
    for name in re.findall(r"^  (\S+)", commands, re.MULTILINE):
        if name != "help":
            yield from listed(binary, (*verb, name))
    for alias in aliases(commands):
        yield f"{typed} {alias}"


def aliases(help_text: str) -> list[str]:
    """Returns the aliases listed in a section of the help output."""
    lists = re.findall(r"\[alias(?:es)?:\s([^]]*)\]", help_text)
    return [name for names in lists for name in re.findall(r"[\w-]+", names)]


def argument(typed: str, detail: str) -> Iterator[str]:
    """Yields the lines for one flag or positional argument, given its help text."""
    names = re.findall(r"(?<!\S)--?[\w-]+", detail.split("<")[0].split("  ")[0])[:2] if detail[0] == "-" else []
    for name in names + aliases(detail):
        yield f"{typed} {name}"
    flag = f"{names[-1]}=" if names else ""
    values = re.search(r"\[possible values: ([^]]*)\]", detail)
    found = values[1].split(", ") if values else re.findall(r" - ([\w-]+):", detail)
    for value in found:
        yield f"{typed} {flag}{value}"
    named = names[-1] if names else detail.split()[0]
    if default := re.search(r"\[default: ([^] ]*)\]", detail):
        yield f"{typed}: {named} is {default[1]} by default"
    if variable := re.search(r"\[env: (\w+)=", detail):
        yield f"{typed}: {named} is taken from {variable[1]}"


def broken(binary: Path, before: set[str]) -> Iterator[str]:
    """Yields the CLI changes that would break a script written for the `before` listing."""
    now = set(listed(binary))
    # The help does not list a deprecated verb, but that verb must keep its flags and defaults too.
    for line in sorted(before - now):
        words = line.split()[1:]
        if words[-1:] == ["--help"] and run(binary, *words).returncode == 0:
            now.update(listed(binary, tuple(words[:-1])))
    for line in sorted(before - now):
        if line.startswith("navarch sim swarm: --level is"):
            # The default is the highest feature level of each release.
            continue
        typed, colon, detail = line.partition(": ")
        if colon:
            # For a renamed flag, the old name is checked below.
            flag = detail.split()[0]
            if flag != "needs" and (flag[0] != "-" or f"{typed} {flag}" in now):
                yield f"no longer true: {line}"
            continue
        # Hidden aliases do not appear in the help output, so run the command.
        refusal = run(binary, *typed.split()[1:], "--help").stderr.split("\n")[0]
        if re.search("unexpected argument|unrecognized subcommand|invalid value", refusal):
            yield f"`{typed}`: {refusal}"
    for line in sorted(now - before):
        typed, _, detail = line.partition(": ")
        flag = detail.removesuffix(" or an argument")
        if flag != detail and {f"{typed}: {flag}", f"{typed}: needs argument 1"} & before:
            # Both the flag and the positional argument still work.
            continue
        if detail.startswith("needs") and typed in before:
            yield f"{line}, which it did not before"
