#!/bin/sh
# Builds the image with this checkout and Debian's tools, and prints its ID. Docker repeats only the steps that have changed.
set -eu
cd "$(dirname "$0")/../.."
. packaging/container/engine.sh
# With containerd's image store, as in Docker Desktop, an attestation would give the unchanged image a new ID each time.
export BUILDX_NO_DEFAULT_ATTESTATIONS=1
echo "Preparing the Debian container that builds the packages" >&2
# The first build takes minutes, so it shows its progress.
if docker image inspect weft-build >/dev/null 2>&1; then
  docker build --quiet --tag weft-build --file packaging/container/Dockerfile . >/dev/null
else
  docker build --tag weft-build --file packaging/container/Dockerfile . >&2
fi
docker image inspect --format '{{.Id}}' weft-build
