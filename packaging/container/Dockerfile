# Builds Weft's packages for a machine that lacks Debian's tools. The context is the checkout.
FROM debian:13
RUN apt-get -qq update && DEBIAN_FRONTEND=noninteractive apt-get -qq install --no-install-recommends ca-certificates libatomic1 npm rpm >/dev/null
WORKDIR /weft
COPY package.json package-lock.json ./
COPY scripts/setup.sh scripts/
RUN scripts/setup.sh deps
COPY . .
