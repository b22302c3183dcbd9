# `make demo` and `make test` do their own set-up; everything else is in docs/internals/hacking.md.
.DEFAULT_GOAL := help
.PHONY: lint lint-lua types help setup service deps build deb rpm tarball release cluster demo test release-check search check lab bench clean

# The Node.js that the project pins, and its tools; a shell that became root by su lacks the system's.
export PATH := $(CURDIR)/node_modules/.bin:$(PATH):/usr/sbin:/sbin

# The suites of test/run.ts that `make test` runs; all but `slow` by default.
SUITES ?=

help: ## this list
	@awk -F ':.*## ' '/^[a-z-]+:.*## / { printf "  make %-13s %s\n", $$1, $$2 }' $(MAKEFILE_LIST)

setup: ## install what is missing: Debian packages, npm packages; build; check the kernel (root)
	@scripts/setup.sh

service: ## systemd's units for Weft in this directory, started now and at each boot; the command weft (root)
	@scripts/install-units.sh

deps:
	@scripts/setup.sh deps

build: deps ## compile to dist/
	@node --run compile

# The processors that `make deb`, `rpm`, `tarball` and `release` write packages for.
ARCH ?= amd64 arm64

deb: deps ## dist/weft_VERSION_ARCH.deb, for ARCH='amd64 arm64' or one of them
	@packaging/debian/build.sh dist $(ARCH)

rpm: deps ## dist/weft-VERSION-1.x86_64.rpm and aarch64, for the RHEL 9 family; needs rpmbuild
	@packaging/rpm/build.sh dist $(ARCH)

tarball: deps ## dist/weft-VERSION-ARCH.tar.gz, for other systems with systemd
	@packaging/tarball/build.sh dist $(ARCH)

release: deps ## all these packages in dist/, with checksums, the bundled components and this version's notes
	@packaging/release.sh dist $(ARCH)

cluster: ## install or upgrade Weft over SSH: make cluster HOSTS='root@n1 root@n2 root@n3' SETUP=--dry-run
	$(if $(HOSTS),,$(error name the hosts: make cluster HOSTS='root@n1 root@n2 root@n3'))
	@scripts/cluster.sh

demo: setup ## three hosts form a cluster, publish a service, and every host answers (root)
	@bin/weft demo

test: ## format, lint, types, unit tests, kernel tests, real hosts; SUITES=slow runs only the rest of CI (root)
	@scripts/setup.sh $(if $(filter slow,$(SUITES)),slow,test)
ifneq ($(SUITES),slow)
	@$(MAKE) --no-print-directory --jobs=2 --output-sync lint lint-lua types
endif
	@node test/run.ts $(SUITES)

lint types:
	@node --run $@

lint-lua:
	@luacheck --quiet --no-color src

release-check: ## the fixed list before a release: packages, machines, kernels, the soak; PART='kernel soak' selects (root)
	@scripts/setup.sh release
	@node test/runs/main.ts release-check $(PART)

search: deps ## look for new faults for MINUTES=30 (root); PART='seeds triples' needs no root; REPLAY=… repeats a finding
	@node test/runs/main.ts $(if $(REPLAY),replay $(REPLAY),search '$(or $(MINUTES),30)' $(PART))

check: deps ## what needs no root: format, lint, types and npm test
	@node --run check

lab: setup ## three hosts to play with, until Ctrl-C (root)
	@node src/lab/main.ts

bench: ## measure performance: make bench PART='paths control' BENCH=--quick (root)
	@scripts/setup.sh bench
	@node --run bench -- $(foreach part,$(PART),--only $(part)) $(BENCH)

clean: ## remove what was built here
	rm -rf dist .weft-lab
