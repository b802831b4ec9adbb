# All tasks for development and CI. "make" lists them.

SHELL := /bin/bash
.SHELLFLAGS := -euo pipefail -c
.DEFAULT_GOAL := help

# The linker sets the version, so the toolchain does not need to run git. With -trimpath, as in a
# release, all targets and all checkouts share their compiled packages.
export GOFLAGS := -buildvcs=false -trimpath $(GOFLAGS)

# Without a network, an older Go cannot get the patch release that go.mod asks for.
ifeq ($(shell scripts/toolchain),local)
export GOTOOLCHAIN := local
endif

# Labs, benchmarks and "ci" measure times, so only one of them runs at a time.
exclusive := scripts/exclusive

# Packages for "race" and benchmarks for "bench".
PKG ?= ./...
BENCH ?=

# BENCHFLAGS=-v prints details; BENCHFLAGS=-against=DIR compares with other binaries.
BENCHFLAGS ?=
bench := $(exclusive) go run ./test/bench $(BENCHFLAGS)

# Duration of "soak".
SOAK ?= 30m

# "faults" injects faults for DURATION (20m) in total, in several runs with new seeds. SEED repeats only the
# run with that seed. NODES is 3 or 5, FAULTS a comma-separated list of names, or "quick".
SEED ?=
DURATION ?=
NODES ?=
FAULTS ?=

# These suites need root, for engines, browsers or namespaces; the long ones come first. "test" has all other packages.
suites := test/e2e runner/plugin/docker test/machines test/restore test/data test/ui test/entrypoint test/lock test/dumps runner/images runner/plugin/pack runner/plugin/sandbox machine/guard machine/disk machine/pause machine/builds test/dockerd test/install
suite_packages = $(shell go list $(addprefix ./,$(suites)))
# These simulate network and disks in the process of the test, so a busy machine is one more fault.
alone_packages := waypoint/test/faults waypoint/test/faults/network
unit_packages = $(filter-out $(suite_packages) $(alone_packages),$(shell go list ./...))

# Tests mostly wait, so more of them run at a time than there are cores. "lint" has run go vet.
go_test := go test -vet=off -timeout=25m

# By default, the race detector sleeps for a second at each exit, and maps new pages for each object above 64 KiB.
race_options := atexit_sleep_ms=0 clear_shadow_mmap_threshold=16777216
# It would take seconds to compress each image layer. The gzip.Writer around the compressor is still checked.
race := -race -gcflags=github.com/klauspost/compress/flate=-race=false

# Only the race detector needs cgo; without it, programs are as in a release.
export CGO_ENABLED := 0
# GOGC saves CPU time in the toolchain, tests and engines. test/harness does not pass it on to Waypoint's programs.
go_test_race := CGO_ENABLED=1 GORACE="$(race_options)" GOGC=400 $(go_test) $(race)

.PHONY: help
help: ## list the targets
	@awk -F ':.*## ' '/^[a-z0-9-]+:.*## / { printf "  make %-15s %s\n", $$1, $$2 }' GNUmakefile

.PHONY: demo
demo: setup-demo build ## build, start three nodes, deploy an application, kill the leader (DEMO=once: then exit)
	@go build -o bin/tools/demo ./scripts/demo
	@exec bin/tools/demo

.PHONY: demo-upgrade
demo-upgrade: setup-demo build ## the same, but upgrade the servers one after the other instead of killing the leader
	@go build -o bin/tools/demo ./scripts/demo
	@exec bin/tools/demo upgrade

.PHONY: demo-machines
demo-machines: prepare-hosts build ## as root: three machines run an app with a database and a volume, and the one that writes is switched off
	@go build -o bin/tools/demo ./scripts/demo
	@exec bin/tools/demo machines

.PHONY: record
record: prepare-hosts build ## as root: record "make demo-machines" for the README
	go build -o bin/tools/demo ./scripts/demo
	go run ./scripts/record bin/tools/demo machines >bin/demo.svg
	mv bin/demo.svg docs/images/demo.svg

.PHONY: picture
picture: setup-test prepare-hosts build ## as root: take the README's picture of the web UI, with a machine off
	go build -o bin/tools/demo ./scripts/demo
	bin/tools/demo picture

# NEEDS says what becomes of the tests that need root or further programs: see internal/need.
NEEDS ?= skip
# The long packages come first. Some tests of test/e2e need no root, but "ci" runs them with the rest of their package.
test_packages = $(if $(filter skip,$(NEEDS)),waypoint/test/e2e) waypoint/test/cluster $(filter-out waypoint/test/cluster,$(unit_packages))
rest := As root, "make ci" runs the rest: the skipped tests, the linters, and the suites that need root.

# These packages compare the code with tables and documents, so they fail most often.
table_packages := $(addprefix waypoint/,test/imports test/released rpc/policy test/harms version)
# The race detector makes these nine times as slow. Their tests start no goroutine, as test/imports checks.
sequential_packages := $(addprefix waypoint/,fsm fsm/state/handover test/sim)
# These bound time and allocations. The race detector multiplies both, because it also makes a sync.Pool drop items.
measuring_packages := waypoint/test/parsers
# Go's test cache sees the files that a test opens, but not what the programs read that a test builds or starts.
starts_programs := 'harness\.(Main|Build)|Command(Context)?\(.*"(go"|\.\./|(\./)?testdata/)'
uncacheable_packages = $(shell grep -rlE --include='*.go' --exclude-dir=bin $(starts_programs) * | sed -E 's|(.*)/.*|waypoint/\1|')
# Nor does it see the machine's programs, so it is only for the tests that need none.
cached_packages = $(if $(FRESH)$(filter-out skip,$(NEEDS)),,$(filter-out $(uncacheable_packages),$(1)))

# test_group tests the packages $(2), if there are any, with the command $(1). testsum decides whether they have passed.
test_group = $(if $(strip $(2)),$(1) -json -parallel=8 $(2) || true;)
test_groups = $(call test_group,$(1) -count=1,$(filter-out $(call cached_packages,$(2)),$(2))) \
	$(call test_group,$(1),$(call cached_packages,$(2)))
race_packages = $(if $(RACE),$(filter-out $(sequential_packages) $(measuring_packages),$(1)))
# run_tests tests the packages $(1), and gives testsum the flags $(2).
run_tests = { $(call test_groups,$(go_test_race) -p=4,$(call race_packages,$(1))) \
	$(call test_groups,GOGC=400 $(go_test) -p=5,$(filter-out $(call race_packages,$(1)),$(1))) } | bin/tools/testsum $(2) $(1)
summary_flags = $(if $(filter skip,$(NEEDS)),-closing='$(rest)',-skipped)

gate := test check-tables check-rest ci-suites ci-faults ci-power-cut
# Packages share the programs that they build: see test/harness/build.go.
$(gate): export WAYPOINT_TEST_BIN := $(CURDIR)/bin/test
$(gate): export WAYPOINT_TEST_NEEDS = $(NEEDS)
# With fixed seeds, only a change can make the gate fail. "test-properties" and "faults" draw new ones.
$(gate): export RAPID_SEED := 1
$(gate): export FAULTS_SEED := 1

.PHONY: $(gate) check ci forget-programs
test: testsum forget-programs ## unit tests, the simulation and real clusters; needs only Go, git and make (RACE=1: with the race detector, which needs gcc; FRESH=1: without Go's test cache)
	@$(call run_tests,$(test_packages),$(summary_flags))

check: generated check-tables lint check-rest ## after each change: generated files and tables, then the linters and the rest of "test"

check-tables: testsum forget-programs
	@$(call run_tests,$(table_packages))

check-rest: testsum forget-programs
	@$(call run_tests,$(filter-out $(table_packages),$(test_packages)),$(summary_flags))

forget-programs:
	@rm -rf bin/test

ci: ## as root: all that a change must pass, with the race detector; continues the last run of this commit (FRESH=1: starts over)
	@.ci/run

# These are the last stages of "ci". There, they use the programs that "test" has just built.
ci-suites: testsum forget-programs
	@{ $(go_test_race) -json -count=1 -p=3 -parallel=4 $(suite_packages) || true; } | \
		bin/tools/testsum -skipped -repeat='$(go_test_race) -json -count=1' $(suite_packages)

ci-faults: testsum forget-programs
	@$(go_test_race) -json -count=1 -p=1 $(alone_packages) | bin/tools/testsum -skipped

# It reads what the earlier stages have noted: see test/coverage.
.PHONY: ci-coverage
ci-coverage:
	@go run ./test/coverage/check bin/ci/successes

# Its successes do not count, because not each machine can run it.
ci-power-cut: forget-programs
	@if reason=$$(test/hosts/supported); then WAYPOINT_TEST_SUCCESSES= $(MAKE) --no-print-directory test-power-cut; \
	else printf '\nNOT RUN: the test that cuts the power of a machine, because %s.\n' "$$reason"; fi

# The part of "ci" that needs a lab.
.PHONY: test-power-cut
test-power-cut: setup-hosts testsum
	@test/hosts/setup --minimal
	@$(go_test_race) -json -count=1 -timeout=30m -tags=hosts -run='^TestConfirmedWritesOutliveTheirWriter$$' ./test/hosts | \
		bin/tools/testsum -skipped

.PHONY: test-properties
test-properties: ## the packages with property tests, with new seeds and ten times the cases (RAPID_SEED=n repeats a failure)
	RAPID_CHECKS=1000 $(go_test) -count=1 $(sort $(dir $(shell git grep -lF 'rapid.Check(' '*_test.go' | sed 's|^|./|')))

testall = $(if $(TABLE),bin/tools/testall -table,$(exclusive) bin/tools/testall)

.PHONY: test-all
test-all: export PATH := $(PATH):$(CURDIR)/bin/kubernetes/bin
test-all: testall ## as root, for hours: all tests that "ci" leaves out; continues the last run (FRESH=1, SUITES=hosts, RUN=Redis, TABLE=1)
	@exec $(testall) -suites="$${SUITES:-}" -run="$${RUN:-}" $(if $(FRESH),-fresh) $(if $(SUITES),,-changed)

.PHONY: test-release
test-release: testall ## as root, for three hours: the tests of the guarantees and of the commands that need a lab, with drawn trials; continues the last run (FRESH=1, SEED=n, RUN=Redis, TABLE=1)
	@exec $(testall) -release -results=bin/test-release -seed="$(SEED)" -run="$${RUN:-}" $(if $(FRESH),-fresh)

.PHONY: testall testsum
testall testsum:
	@go build -o bin/tools/ ./scripts/$@

.PHONY: race
race: setup-test ## only tests, with the race detector: make race PKG=./fsm/...
	$(go_test_race) $(PKG)

.PHONY: e2e
e2e: setup-test ## only the end-to-end tests, with the built binaries
	go test -count=1 -v -timeout=15m ./test/e2e/...

.PHONY: test-kubernetes
ifdef TEST_KUBECONFIG
test-kubernetes: export WAYPOINT_TEST_KUBECONFIG := $(abspath $(TEST_KUBECONFIG))
test-kubernetes:
	go test -count=1 -v -timeout=20m -run='^TestCluster' ./runner/plugin/kubernetes
else
test-kubernetes: export PATH := $(PATH):$(CURDIR)/bin/kubernetes/bin
test-kubernetes: prepare-kubernetes ## as root: start a real Kubernetes cluster and test its plugins (TEST_KUBECONFIG=path: in yours)
	go test -count=1 -v -timeout=30m -tags=kubernetes ./runner/plugin/kubernetes
endif

.PHONY: test-current
test-current: testall ## as root: test databases, backups and containers with the programs of Debian 13 and Docker 28 and 29 (RUN=Redis, SUITES=docker-29: only some)
	@exec $(testall) -fresh -suites="$${SUITES:-current-17,current-18,current-docker,docker-29}" -run="$${RUN:-}"

# With DOCKER=29, the machines of each lab get that version: see test/hosts/lab.
ifeq ($(DOCKER),29)
export WAYPOINT_TEST_LAB_DOCKER := 29
endif

.PHONY: test-machines
test-machines: prepare-hosts ## as root: test "waypoint machine" on machines with their own systemd, sshd and Docker (RUN=Reboot: only some; DOCKER=29: with that version)
	$(exclusive) go test -vet=off -count=1 -v -timeout=$(if $(RUN),3h,24h) -tags=hosts -run="$${RUN:-}" ./test/hosts

.PHONY: test-years
test-years: prepare-hosts ## as root, on amd64, for 30 minutes: two years pass for such machines, with outages and wrong clocks
	$(exclusive) go test -vet=off -count=1 -v -timeout=1h -tags=hosts -run='^TestYears$$' ./test/hosts

.PHONY: test-apps
test-apps: prepare-apps ## as root, for 25 minutes: weekly updates of n8n, Ghost and other real programs, under visitors (RUN=ghost: only one)
	$(exclusive) go test -vet=off -count=1 -v -timeout=2h -tags=hosts,apps -run="^TestRealPrograms$$/$${RUN:-}" ./test/hosts

.PHONY: test-operator
test-operator: export FAULTS_SEED := $(SEED)
test-operator: export FAULTS_DURATION := $(or $(DURATION),30m)
test-operator: prepare-hosts ## as root, for 30 minutes: random commands and faults on such machines (SEED=n repeats a run, DURATION=5m)
	$(exclusive) go test -vet=off -count=1 -v -timeout=0 -tags=hosts -run='^TestRandomOperator$$' ./test/hosts

.PHONY: test-kernel
test-kernel: testall ## as root: test stores, the mesh and "machine init" on Debian's kernels 6.1 and 6.12 under QEMU (KERNEL=6.1, RUN=MariaDB: only some)
	@exec $(testall) -fresh -suites="kernel-$${KERNEL:-6.1,kernel-6.12}" -run="$${RUN:-}"

.PHONY: test-arm64
test-arm64: setup-arm64 ## build the programs for arm64, and run a server, a login and the entrypoint under QEMU
	GOOS=linux GOARCH=arm64 scripts/build bin/linux-arm64
	test/install/arm64 bin/linux-arm64

.PHONY: test-compose
test-compose: prepare-compose ## as root: run the same files with Docker Compose and with Waypoint, and compare (RUN=Ports: only some)
	$(go_test) -count=1 -v -parallel=4 -tags=compose -run="$${RUN:-}" ./test/compose

.PHONY: test-previews
test-previews: prepare-previews ## as root: test previews with a real Gitea (RUN=Leader: only some; OUTAGE=1h: Gitea is down so long)
	go test -vet=off -count=1 -v -timeout=2h -parallel=2 -tags=previews -run="$${RUN:-}" ./test/previews -outage="$${OUTAGE:-1m}"

.PHONY: test-frameworks
test-frameworks: prepare-frameworks ## as root: deploy new projects of Django, Rails and others with "init" and "up" (RUN=/Rails: only some)
	go test -vet=off -count=1 -v -timeout=1h -parallel=2 -tags=frameworks -run="$${RUN:-}" ./test/frameworks

.PHONY: fail-open
fail-open: ## show how the entrypoint handles failures of network, server and token
	go test -count=1 -v -timeout=5m -run='^TestFailOpen' ./test/entrypoint

.PHONY: signals
signals: ## show which signals the entrypoint forwards, and their effect
	go test -count=1 -v -timeout=5m -run='^TestSignals' ./test/entrypoint

.PHONY: exit-statuses
exit-statuses: ## show the entrypoint's exit status for each way in which its child can end
	go test -count=1 -v -timeout=5m -run='^TestExitStatuses' ./test/entrypoint

# These tags add files, and leave out only two stubs of one line. So one run of each linter is enough.
lint_tags := faults,kubernetes,current,hosts,kernel,compose,previews,frameworks,apps,pprof

.PHONY: lint
lint: shellcheck ## gofmt, go mod tidy, go vet, staticcheck, shellcheck, actionlint, Biome, TypeScript
	@unformatted=$$(gofmt -l .); [[ -z $$unformatted ]] || { echo "not formatted, run gofmt -w on:"; echo "$$unformatted"; exit 1; }
	go mod tidy -diff
	go vet -tags=$(lint_tags) ./...
	go vet -C examples/guestbook ./...
	go vet -C scripts/tools ./...
	go vet -C scripts/tools/etcdload ./...
	go build -C scripts/tools -o ../../bin/tools/ honnef.co/go/tools/cmd/staticcheck
	bin/tools/staticcheck -tags=$(lint_tags) ./...
	go build -C scripts/tools -o ../../bin/tools/ github.com/rhysd/actionlint/cmd/actionlint
	bin/tools/actionlint .github/workflows/*.yml
	scripts/lint-js

# It is no part of "ci", because it downloads the Go vulnerability database.
.PHONY: govulncheck
govulncheck: ## look for known vulnerabilities in the code that the programs use
	go run golang.org/x/vuln/cmd/govulncheck@v1.11.0 ./cmd/...

.PHONY: shellcheck
shellcheck: ## check all shell scripts; needs the program shellcheck, and does not install it
	scripts/lint-shell

.PHONY: alerts
alerts: setup-test ## check and test the alert rules in docs/alerts.yml
	promtool check rules docs/alerts.yml
	promtool test rules test/alerts/alerts_test.yml

.PHONY: generate
generate: ## update generated code and documents
	go run -C scripts/tools ./generate ../..
	go test -count=1 ./version -update
	go test -count=1 ./runner/projectfile -run=Reference -update
	go test -count=1 ./rpc/policy -run=Document -update
	go test -count=1 ./test/cluster -run=MetricsAreDocumented -update

# Fails if "make generate" would change the code in api.
.PHONY: generated
generated:
	scripts/check-generated

.PHONY: build
build: ## build bin/waypoint and, on Linux, bin/waypoint-entrypoint and bin/waypoint-member
	scripts/build bin

.PHONY: release
release: ## write archives, Debian packages, bills of materials, install.sh and checksums to dist/ (RELEASE_URL=where they will be; RELEASE_KEY=signs them; PLATFORMS=linux/amd64: only some)
	scripts/release

# BIN is a directory with programs that are built already. So is bin for sudo, whose PATH often has no go.
.PHONY: install
install: $(if $(BIN),,$(if $(shell command -v go),build)) ## install programs, units, man pages and completions: PREFIX=/usr/local, DESTDIR=
	@scripts/install "$(or $(BIN),bin)"

.PHONY: uninstall
uninstall: ## remove them again, but no configuration or data
	@scripts/install -remove

.PHONY: bench
bench: setup-bench build bench-tools ## run benchmarks: make bench BENCH=write, or make bench-write
	@[[ -n "$(BENCH)" && -z "$(filter url overload,$(BENCH))" ]] || test/bench/setup
	$(bench) $(BENCH)

bench-%: setup-bench build bench-tools
	@[[ $* != url && $* != overload ]] || test/bench/setup
	$(bench) $*

# It needs machines, and no peer.
.PHONY: bench-data
bench-data: setup-machines build
	$(bench) data

# It needs machines with their own systemd, and no peer.
.PHONY: bench-volume
bench-volume: prepare-hosts
	$(exclusive) go test -vet=off -count=1 -v -timeout=30m -tags=hosts -run='^TestCostOfCopies$$' ./test/hosts -bars

# Only the second part needs machines. Its peer is release 0.4.
.PHONY: bench-volume-rounds
bench-volume-rounds: setup-test prepare-hosts
	$(exclusive) go test -vet=off -count=1 -v -timeout=30m -tags=faults -run='^TestCostOf' ./test/copies -bars || missed=yes; \
	$(exclusive) go test -vet=off -count=1 -v -timeout=30m -tags=hosts -run='^TestCostOfARowOfMariaDB$$' ./test/hosts -bars; \
	[[ -z $${missed:-} ]]

# The first part has no volumes. The second part has them, and needs machines.
.PHONY: bench-update
bench-update: setup-bench prepare-hosts build
	$(bench) update || missed=yes; \
	$(exclusive) go test -vet=off -count=1 -v -timeout=30m -tags=hosts -run='^TestHoldsOfASite$$' ./test/hosts -bars; \
	[[ -z $${missed:-} ]]

.PHONY: bench-restore-databases
bench-restore-databases: prepare-hosts
	$(exclusive) go test -vet=off -count=1 -v -timeout=30m -tags=hosts -run='^TestARestoreOfDatabasesAndItsUndo$$' ./test/hosts -bars

.PHONY: bench-image
bench-image: prepare-hosts
	$(exclusive) go test -vet=off -count=1 -v -timeout=30m -tags=hosts -run='^TestCostOfALargeImage$$' ./test/hosts -bars

.PHONY: bench-push
bench-push: prepare-hosts
	$(exclusive) go test -vet=off -count=1 -v -timeout=30m -tags=hosts -run='^TestCostOfAPush$$' ./test/hosts -bars

# It takes two hours. VICTIMS is volume, other, spare or all, and RUN selects faults, as in RUN=Docker.
.PHONY: bench-faults
bench-faults: export FAULTS_SEED := $(SEED)
bench-faults: prepare-hosts
	$(exclusive) go test -vet=off -count=1 -v -timeout=6h -tags=hosts -run="^TestPartialFaults$$/$${RUN:-}" ./test/hosts \
		-bars -backups -victims="$${VICTIMS:-}"

# It takes an hour. RUN selects pairs, as in RUN=a.b.
.PHONY: bench-five
bench-five: export FAULTS_SEED := $(SEED)
bench-five: prepare-hosts
	$(exclusive) go test -vet=off -count=1 -v -timeout=4h -tags=hosts -run="^TestAnyTwoOfFiveFail$$/$${RUN:-}" ./test/hosts -bars

.PHONY: bench-volume-pauses
bench-volume-pauses: prepare-hosts
	$(exclusive) go test -vet=off -count=1 -v -timeout=30m -tags=hosts -run='^TestPausesOfVolumes$$' ./test/hosts -bars

.PHONY: bench-restore
bench-restore: prepare-hosts
	$(exclusive) go test -vet=off -count=1 -v -timeout=1h -tags=hosts -run='CostsSeconds$$|^TestCostOfTheJournal$$|^TestACheckpointHas' ./test/hosts -bars

# Its peer is restic.
.PHONY: bench-size
bench-size: setup-test
	WAYPOINT_TEST_BARS=1 $(exclusive) go test -vet=off -count=1 -v -timeout=1h -parallel=1 -tags=faults -run='^TestCostOfSize' ./test/restore

# It needs machines with their own systemd, and no peer.
.PHONY: bench-neighbors
bench-neighbors: prepare-hosts
	$(exclusive) go test -vet=off -count=1 -v -timeout=30m -tags=hosts -run='^TestNeighborsCarryOn$$' ./test/hosts

# It needs DNS servers and a browser, and no peer.
.PHONY: bench-visitor
bench-visitor: setup-internet build
	$(bench) visitor

# The load generator for etcd.
.PHONY: bench-tools
bench-tools:
	go build -C scripts/tools/etcdload -o ../../../bin/tools/

.PHONY: soak
soak: build ## run a mixed load for 30 minutes (SOAK=2m: shorter)
	$(exclusive) go run ./test/soak $(SOAK)

.PHONY: fuzz
fuzz: export FUZZTIME ?= 30s
fuzz: ## run all fuzz targets for FUZZTIME=30s each (FUZZ=Restore: only some)
	@scripts/fuzz

# Long tests of other packages have the build tag "faults" too.
long_files = $(shell grep -rlE '^//go:build (.* )?faults' --include='*_test.go' --exclude-dir=faults .)
long_tests = $(shell grep -hoP '^func \KTest\w+' $(long_files) | paste -sd'|')

.PHONY: faults
faults: export FAULTS_SEED := $(SEED)
faults: export FAULTS_DURATION := $(DURATION)
faults: export FAULTS_NODES := $(NODES)
faults: prepare-faults ## as root, for two and a half hours: inject faults, run long tests, fuzz. SEED=n repeats a run, DURATION=5m, NODES=5, FAULTS=kill,loss
	FAULTS="$(FAULTS)" $(exclusive) go test -count=1 -p=1 -v -timeout=3h -tags=faults $(if $(SEED),-run='^TestLongRuns$$') ./test/faults$(if $(SEED),,/...)
	$(if $(SEED)$(FAULTS),,$(exclusive) $(go_test) -timeout=2h -count=1 -tags=faults -run='^($(long_tests))$$' $(sort $(dir $(long_files))))
	$(if $(SEED)$(FAULTS),,$(MAKE) test-machines RUN=TestVolumeFaults)
	$(if $(SEED)$(FAULTS),,$(MAKE) test-properties)
	$(if $(SEED)$(FAULTS),,@FUZZTIME=$(or $(FUZZTIME),10s) scripts/fuzz)

.PHONY: setup
setup: setup-test ## install the Debian packages that the tests need (SETUP=no: only list them)

# These install and build what the tests with a build tag need. The tests themselves have no network.
.PHONY: prepare-apps prepare-compose prepare-current prepare-docker prepare-faults prepare-frameworks prepare-hosts prepare-kernel prepare-kubernetes prepare-previews
prepare-apps: prepare-hosts
	@test/apps/setup
prepare-compose: setup-compose
	@test/compose/setup
prepare-current: setup-current
	@test/current/setup
prepare-docker: setup-test
	@test/current/setup-docker $(DOCKER)
prepare-faults: setup-test setup-internet setup-faults build
	@test/exercisers/setup
	@test/s3/setup
	@scripts/build-released 0.2 >/dev/null
	@scripts/build-released 0.3 >/dev/null
	@scripts/build-released 0.4 >/dev/null
	@scripts/build-released 0.5 >/dev/null
	@scripts/build-released 0.6 >/dev/null
	@scripts/build-released 0.7 >/dev/null
prepare-hosts: setup-hosts
	@test/hosts/setup
	@test/compose/setup
	@test/current/setup-docker $(DOCKER)
prepare-kernel: setup-hosts setup-kernel
	@test/kernel/setup
	@test/exercisers/setup
prepare-frameworks: setup-compose setup-current
	@test/frameworks/setup
prepare-kubernetes: setup-kubernetes build
prepare-previews: setup-test
	@test/previews/setup

setup-%:
	@scripts/setup $*
	@[[ $* == demo ]] || go mod download # tests build the programs in namespaces without a network
	@[[ $* != test || $$(uname -s) != Linux || $$EUID -ne 0 ]] || test/dockerd/setup
	@[[ $* != test && $* != machines && $* != hosts && $* != current && $* != bench ]] || go mod download -C examples/guestbook # their machines have no network
	@[[ $* != test ]] || go mod download -C scripts/tools # nor has the test that builds the conformance suite
