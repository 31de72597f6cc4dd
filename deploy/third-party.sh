#!/usr/bin/env bash
# Prints the libraries that are linked into the binary, and each distinct license text. These notices must be
# distributed with the binary. Reads the crates that Cargo has already downloaded.
set -euo pipefail
cd "$(dirname "$0")/.."

# Produces lines of `NAME VERSION: LICENSE`. Cargo marks repeated crates with (*) and workspace crates with a path.
crates=$(cargo tree --locked --package navarch --edges normal --prefix none --format '{p}: {l}' |
    sed -e 's/ (\*)$//' -e '/ (\//d' -e 's/ v\([0-9]\)/ \1/' -e 's/ (proc-macro)//' | LC_ALL=C sort --unique)
printf 'This binary contains the following libraries, each under the license shown:\n\n%s\n' "$crates"

files=$(mktemp)
trap 'rm -f "$files"' EXIT
registry=${CARGO_HOME:-$HOME/.cargo}/registry/src
sed 's/^\([^ ]*\) \([^:]*\):.*/\1-\2/' <<<"$crates" | while read -r crate; do
    # Bundled C libraries are in subdirectories of their crates.
    find "$registry"/*/"$crate" -maxdepth 3 -type f \
        \( -iname 'licen[cs]e*' -o -iname 'copying*' -o -iname 'notice*' \) -printf "%p\t$crate\n"
done >"$files"
cut -f 1 "$files" | tr '\n' '\0' | xargs --null md5sum | paste - "$files" | LC_ALL=C sort | awk -F '\t' '
    function show() {
        if (path == "") return
        printf "\n%s\nFrom %s:\n\n", line, names
        while ((getline text < path) > 0) print text
        close(path)
    }
    BEGIN { line = sprintf("%80s", ""); gsub(/ /, "-", line) }
    {
        sum = substr($1, 1, 32)
        if (sum != last) { show(); last = sum; path = $2; names = $3 }
        else if (names !~ $3 "$") names = names ", " $3
    }
    END { show() }'
