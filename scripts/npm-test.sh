#!/bin/sh
# `npm test`: the tests that need no root, and no package of the system. `npm test -- FILE…` runs only these files.
set -eu
system=/usr/sbin:/usr/bin:/sbin:/bin
PATH=$PATH:$system
cd "$(dirname "$0")/.."
if [ "$(uname -s)" != Linux ]; then
  echo "The tests need Linux, and a container is enough: see CONTRIBUTING.md. 'npm run lint' and 'npm run types' work here." >&2
  exit 1
fi
# npm alone does not always link the pinned Node.js.
scripts/setup.sh deps
# The tests expect the system's own programs. A closed directory, as after `su`, would turn "not found" into "permission denied".
open=$(echo "$PATH" | tr : '\n' | while read -r directory; do [ ! -x "$directory/." ] || printf ':%s' "${directory:-.}"; done)
# These tests run on npm's Node.js, and `make test` on conda-forge's. Users have either.
own=$(printf '%s:' "$PWD"/node_modules/node-linux-*/bin)$PWD/node_modules/.bin
node=$(PATH=$own:$PATH command -v node)
PATH=$own:$system$open
[ $# -eq 0 ] || exec "$node" test/run.ts "$@"
status=0
"$node" test/run.ts unit seeds || status=$?
cat <<'END'

These were the unit tests and a short simulation. The tests with a real kernel and real Docker Engines need root:
  sudo make test    on Debian 12 or 13. It installs Docker and other packages, so prefer a virtual machine.
END
exit "$status"
