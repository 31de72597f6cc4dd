#!/usr/bin/env bash
# Checks every link and anchor of the documentation without a network, and builds the site in target/site.
set -euo pipefail
cd "$(dirname "$0")/.."
home=$PWD/target/peers
if [ ! -x "$home/bin/mkdocs" ]; then
    echo "SKIPPED: mkdocs is missing; run tests/peers/install.sh"
    exit 0
fi

check=("$home/bin/lychee" --offline --include-fragments --no-progress)
"${check[@]}" --extensions md .
# The variable turns off an advertisement that each build would print.
NO_MKDOCS_2_WARNING=1 "$home/bin/mkdocs" build --quiet --strict
# The site has different links, because each page becomes a folder.
"${check[@]}" --index-files index.html --root-dir "$PWD/target/site" --no-ignore --extensions html target/site
echo "docs: all links are valid; the site is in target/site"
