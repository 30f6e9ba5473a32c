# The commands of this project. "make help" says what each does.
SHELL := /bin/bash
.DEFAULT_GOAL := help
# A command says what it lacks before anything is installed or built.
.NOTPARALLEL:
# programs that the lab uses; a shell of "su" does not have them in its PATH
export PATH := $(PATH):/usr/local/sbin:/usr/sbin:/sbin

PREFIX ?= /usr/local
SEED ?=
ARGS ?=
LAB := node build/lab/main.js

.PHONY: help deps deps-lab deps-bench deps-tests deps-soak deps-release deps-package deps-node build docs check quick unit e2e test demo lab-up lab-down sim explore mutations bench package gate soak release-check soak-left clean install uninstall

help: ## show this
	@sed -nE 's/^([a-z0-9-]+):.*## (.*)/  \1\t\2/p' $(MAKEFILE_LIST) | expand -t 17

deps: ## install what is missing (says what first); needs root only if Debian packages are missing
	@scripts/deps.sh

deps-lab: # that, unless this user cannot start a lab here
	@scripts/deps.sh --lab

deps-bench: # that, and what only the bench needs
	@scripts/deps.sh --lab --bench

deps-tests: # that, and what only the tests need
	@scripts/deps.sh --lab --tests

deps-soak: # that, and what only the soak tests need
	@scripts/deps.sh --lab --soak

deps-release: # that, and what the tests of packages need
	@scripts/deps.sh --lab --release-check

deps-node: # what building needs, without the lab's programs
	@scripts/deps.sh --node-only

deps-package: # what building and packing need
	@scripts/deps.sh --package

build: deps-node ## compile to build/ and bundle the programs to dist/
	@node scripts/build.mjs

docs: build ## write the generated parts of docs/
	@node build/test/support/write-docs.js

check: deps-node ## formatting and lint; `make build` checks the types
	@node scripts/test.mjs check

quick: deps-node ## build, lint what differs from main, and run the fast tests
	@node scripts/test.mjs --quick build check unit

unit: deps-node ## build, and run the tests that need no root; FILE=name for some of them
	@node scripts/test.mjs build unit -- $(FILE)

e2e: deps-tests ## build, and run the end-to-end tests; FILE=name for some of them
	@node scripts/test.mjs build e2e -- $(FILE)

test: ## build, check, unit and end-to-end tests; says what cannot run here, and with EVERYTHING=1 fails then
	@command -v node >/dev/null || scripts/deps.sh --node-only
	@node scripts/test.mjs $(if $(EVERYTHING),--everything) install build check unit e2e

demo: deps-lab build ## five hosts, a stack, an update, a rollback, a killed leader; ARGS=--ui with the page
	@node build/lab/demo.js $(ARGS)

lab-up: deps-lab build ## bring up five hosts and leave them running; ARGS="--managers 1 --workers 1"
	@$(LAB) up $(ARGS)

lab-down: deps-node ## remove them
	@[ -f build/lab/main.js ] || node scripts/build.mjs
	@$(LAB) down $(ARGS)

sim: build ## run the simulator; SEED=n repeats a run
	@node build/test/sim/main.js $(SEED)

explore: build ## search fresh seeds for ten minutes, and record each failure; ARGS="--minutes 60 --kind data"
	@node build/test/sim/explore-main.js $(if $(SEED),--seed $(SEED)) $(ARGS)

mutations: build ## count how many negated conditions the tests catch; FOLDER=src/x for others than the orchestrator's
	@node build/test/mutations/main.js $(if $(FOLDER),--folder $(FOLDER)) $(ARGS)

bench: deps-bench build ## measure, beside the engine's own Swarm mode
	@node build/bench/main.js $(ARGS)

package: deps-package build ## .deb, .rpm and .tar.gz in dist/packages, for machines without Node.js; ARGS=amd64 for one architecture
	@scripts/package.sh $(ARGS)

gate: deps-release build ## what a release must pass: a part of the next two, in about 40 minutes
	@node build/test/runner/main.js --check # refuses a wrong JOBS or PART before the packages are built
	@scripts/package.sh $$(dpkg --print-architecture)
	@node scripts/test.mjs gate -- $(FILE)

soak: deps-soak build ## fixed seeds, past failures and long labs, except the files that have passed on these programs; FILE=name or PART=1/3 for some
	@node scripts/test.mjs soak -- $(FILE)

release-check: deps-release build ## likewise for packages, a booted machine and old versions
	@node build/test/runner/main.js --check # refuses a wrong JOBS or PART before the packages are built
	@scripts/package.sh $$(dpkg --print-architecture)
	@node scripts/test.mjs release-check -- $(FILE)

soak-left: build ## list the files of those three that have not passed on these programs
	@node build/test/runner/main.js --left

clean: ## remove what was built
	rm -rf build dist .build .tap coverage .mutated

install: build ## place swarmd and swarmctl below PREFIX (/usr/local), with units and completion
	@PREFIX="$(PREFIX)" DESTDIR="$(DESTDIR)" scripts/install.sh

uninstall: ## remove all of that
	@PREFIX="$(PREFIX)" DESTDIR="$(DESTDIR)" FORCE="$(FORCE)" scripts/uninstall.sh
