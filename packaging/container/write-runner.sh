#!/bin/sh
# write-runner.sh DIRECTORY PACKAGE: writes scripts/cluster.ts there as one file, with the Node.js of that npm package.
. "$(dirname "$(readlink -f "$0")")/../contents.sh"

architecture=runner
mkdir -p "$1"
nodejs=$(module "$2")
install -m 755 "$nodejs/bin/node" "$1/node"
esbuild "$root/scripts/cluster.ts" --bundle --platform=node --format=esm --log-level=warning --outfile="$1/cluster.mjs" \
  --banner:js='import { createRequire } from "node:module"; const require = createRequire(import.meta.url);'

# The user's own `weft`. It has no native library, so it runs wherever that Node.js does.
node "$root/scripts/build.ts" "$1/dist"
install -m 644 "$root/package.json" "$1/package.json"
install -D -m 755 "$root/packaging/container/laptop-weft.sh" "$1/bin/weft"
