# shellcheck shell=sh
# Selects the Docker Engine that builds the packages, or ends the script that includes this file.

# `weft setup` advises a context that leads to a manager, and a build does not belong there. So the first local Engine that
# answers takes its place, unless the environment names one.
select_engine() {
  if [ -n "${DOCKER_HOST:-}${DOCKER_CONTEXT:-}" ] || ! docker context inspect | grep -q '"ssh://'; then
    docker version
    return
  fi
  for DOCKER_CONTEXT in $(docker context ls --format '{{.Name}} {{.DockerEndpoint}}' | sed -n 's| unix://.*||p'); do
    export DOCKER_CONTEXT
    if docker version; then return 0; fi
  done
  return 1
}

select_engine >/dev/null 2>&1 || {
  echo "make cluster: this machine needs a running Docker to build the packages: install or start it, and repeat the command" >&2
  exit 1
}
