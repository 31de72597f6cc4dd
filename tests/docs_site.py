"""MkDocs hook (see mkdocs.yml) that adds README.md and every linked file outside docs/ to the site.

On the site, the pages of docs/ are at the top level, so `../` and `docs/` are removed from links.
"""

import posixpath
import re
from pathlib import Path

from mkdocs.structure.files import File, InclusionLevel

ROOT = Path(__file__).resolve().parents[1]
LINK = re.compile(r"(?<=\]\()([^)#\s]+)")


def on_files(files, config):
    waiting = [ROOT / "README.md", *(ROOT / "docs").glob("*.md")]
    seen = set()
    while waiting:
        path = waiting.pop()
        name = path.relative_to(ROOT).as_posix()
        if name in seen or not path.is_file():
            continue
        seen.add(name)
        if not name.startswith("docs/"):
            # Pages that are only linked from other pages are left out of the navigation.
            level = InclusionLevel.INCLUDED if name == "README.md" else InclusionLevel.NOT_IN_NAV
            files.append(File.generated(config, name, abs_src_path=str(path), inclusion=level))
        if path.suffix == ".md":
            links = LINK.findall(path.read_text())
            waiting += [(path.parent / link).resolve() for link in links if "://" not in link]
    return files


def on_page_markdown(markdown, page, config, files):
    name = page.file.src_uri
    path = Path(page.file.abs_src_path).relative_to(ROOT)

    def on_site(match):
        link = match[0]
        if "://" in link:
            return link
        target = posixpath.normpath(posixpath.join(path.parent.as_posix(), link))
        return posixpath.relpath(target.removeprefix("docs/"), posixpath.dirname(name) or ".")

    return LINK.sub(on_site, markdown)
