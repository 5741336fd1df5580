# Holdfast. `make` lists what there is; everything sets itself up.

SHELL := /bin/bash
.SHELLFLAGS := -euo pipefail -c
.DEFAULT_GOAL := help

# A tag names a release; between releases, and without git, the version says so.
VERSION ?= $(shell git describe --tags --match 'v[0-9]*' --dirty 2>/dev/null || \
	echo "v$$(cat VERSION)-dev$$(git rev-parse --short HEAD 2>/dev/null | sed 's/^/+/')")
TOOL := go tool -modfile=tools/go.mod
# Go's test cache does not see the servers and clients that tests build or start.
TESTFLAGS ?= -count=1
FUZZTIME ?= 5
SEEDS ?= 20000
MODE ?= priority

# Random tests draw from this seed: see internal/testseed. make soak picks a fresh one.
TEST_SEED ?= 1
export TEST_SEED
export RAPID_SEED = $(TEST_SEED)

# What make test fuzzes: input from clients, peers and disks. The other targets only replay their corpus.
FUZZED := FuzzRequestDecode FuzzConnection FuzzRequest FuzzMessage FuzzMachine FuzzBatch FuzzRead FuzzTable

# The tests that break a rule on purpose, to see that it is noticed.
FAULTY := ^(TestFaults|TestRaftFaults|TestFaultyClients|TestEveryRuleIsBrokenByAFault|TestGoClient|TestOtherLanguages)$$

# The packages that make quick leaves out: real processes and long simulations.
SLOW := /(e2e|examples|sim|belief|conformance)(/|$$)|/cmd/(server|holdfast)$$

.PHONY: help
help: ## list the targets
	@awk -F ':.*## ' '/^[a-z-]+:.*## / { printf "  make %-11s %s\n", $$1, $$2 }' $(MAKEFILE_LIST)

.PHONY: build
build: ## build bin/holdfastd and bin/holdfast
	@mkdir -p bin
	CGO_ENABLED=0 go build -buildvcs=false -trimpath -ldflags '-s -w -X main.version=$(VERSION)' -o bin/holdfastd ./cmd/server
	CGO_ENABLED=0 go build -buildvcs=false -trimpath -ldflags '-s -w -X main.version=$(VERSION)' -o bin/holdfast ./cmd/holdfast

.PHONY: run
run: build ## start a single node on 127.0.0.1:7620 (TCP) and :7621 (HTTP)
	@exec bin/holdfastd

.PHONY: cluster
cluster: build ## start three nodes on 127.0.0.1, native ports 7620, 7630 and 7640; MODE=raft for Raft mode
	@MODE='$(MODE)' exec tools/cluster.sh

.PHONY: image
image: ## build the container image holdfast
	@VERSION='$(VERSION)' tools/image.sh

.PHONY: demo
demo: ## three nodes in containers: kill the active, restart it, partition it, and see what a client experiences; also MODE=raft
	@VERSION='$(VERSION)' MODE='$(MODE)' tools/demo.sh

.PHONY: release
release: ## archives, .deb, .rpm and client packages in bin/release; REPOSITORY=HOST/OWNER/NAME also tags the Go modules
	@VERSION='$(VERSION)' tools/release.sh

.PHONY: generate
generate: ## regenerate: templ components, docs/configuration.md
	$(TOOL) templ generate -log-level error
	go test ./cmd/server ./cmd/server/internal/config -run '^Test(ConfigurationPage|Help|CheckConfig)$$' -rewrite

.PHONY: screenshots
screenshots: setup ## pictures of every page of the dashboard, light, dark and phone, in bin/screenshots
	@mkdir -p bin/screenshots
	go test ./internal/web/ui -run '^TestPages$$' -count=1 -screenshots=$(CURDIR)/bin/screenshots
	go test ./internal/e2e/cluster -run '^TestOnCallQuestions$$/raft' -count=1 -screenshots=$(CURDIR)/bin/screenshots
	@echo 'docs/images has copies of raft-overview-light.png and raft-key-dark.png'

.PHONY: check
check: format vet lint generated tidy todo vulnerabilities ## formatting, vet, staticcheck, linters, generated files, go.mod

.PHONY: quick
quick: ## unit tests for everyday work; needs only Go
	go test -short $$(go list ./... | grep -Ev '$(SLOW)')

.PHONY: test
test: setup check ## check, every test (with -race where there are goroutines), twenty thousand simulated histories, every broken rule, the conformance suite, what is in deploy/, a few seconds of eight fuzz targets
	TESTFLAGS='$(TESTFLAGS)' tools/test.sh
	go test ./internal/sim -run '^Test(Raft)?Simulation$$' -seeds $(SEEDS) -raft-seeds 3000 -count=1 -v -timeout 20m
	go test ./internal/sim ./cmd/holdfast/internal/conformance -tags faults -run '$(FAULTY)' -count=1 -v -timeout 20m
	go -C deploy/check test -count=1 -v -timeout 20m ./...
	go -C internal/web/codegen test -count=1 ./...
	go -C bench test -count=1 ./...
	FUZZTIME=$(FUZZTIME) FUZZTARGETS='$(FUZZED)' tools/fuzz.sh

.PHONY: fuzz
fuzz: ## fuzz each target for FUZZTIME seconds (5)
	FUZZTIME=$(FUZZTIME) tools/fuzz.sh

.PHONY: bench
bench: ## run the Go benchmarks
	go test -run '^$$' -bench . -benchmem ./...

.PHONY: compare
compare: setup build ## measure the server and the clients against Redis (5 minutes): the tables and chart of docs/performance.md
	go -C bench run ./compare -holdfastd ../bin/holdfastd -svg ../docs/images/throughput.svg $(COMPAREFLAGS)

.PHONY: bench-raft
bench-raft: setup build ## Raft mode beside etcd, about four minutes; RAFTFLAGS=-parts=endurance for ten minutes with a follower down
	go -C bench run ./raft $(RAFTFLAGS)

.PHONY: figures
figures: compare bench-raft ## every measurement in docs/performance.md; needs an idle machine
	go -C bench run ./raft -parts=endurance
	go test ./internal/e2e -run '^TestAttacks$$' -count=1 -v
	tools/replication.sh
	WORKLOAD=handoff tools/replication.sh
	tools/sync.sh
	go test ./internal/native -run '^$$' -bench HistoryCost -benchtime 500x -count 5
	go test ./internal/web/ui -run '^$$' -bench Pages -benchtime 4x
	tools/client.sh

.PHONY: soak
soak: TEST_SEED := $(shell echo $$((RANDOM << 15 | RANDOM | 1 << 30)))
soak: setup ## long runs with a fresh seed, hours: every test, ten million model steps, every seeded fault, 300,000 simulated histories, 20,000 with real clients, a thousand kills with a journal, gaps in service, partitions that heal, attacks, a release, the demo with Compose v2, a minute of each fuzz target
	@echo 'to repeat this run: make soak TEST_SEED=$(TEST_SEED)'
	TESTFLAGS=-count=1 tools/test.sh
	MODEL_STEPS=10000000 go test ./internal/locks -run '^TestModel$$' -count=1 -v -timeout 2h
	go test ./internal/locks -tags faults -run 'TestFaults|TestHarmless' -count=1 -v -timeout 2h
	go test ./internal/sim -run '^Test(Raft)?Simulation$$' -from $(TEST_SEED) -seeds 300000 -raft-seeds 100000 -count=1 -v -timeout 3h
	go test ./internal/belief -run '^TestBeliefs$$' -from $(TEST_SEED) -histories 20000 -keep-going -count=1 -v -timeout 2h
	go test ./internal/e2e/cluster -run '^TestOneHolderThroughRelays$$' -relay-for 10m -count=1 -v -timeout 1h
	go test ./internal/belief ./internal/e2e/cluster -tags faults -run '^Test(Relay)?Faults$$' -count=1 -v -timeout 2h
	go test ./cmd/server -run '^TestKilledAgainAndAgain$$' -lives 1000 -lives-for 1h -count=1 -v -timeout 2h
	go test ./internal/e2e/cluster -run '^TestGap' -rounds 50 -strict -count=1 -v -timeout 1h
	go test ./internal/e2e/cluster -run '^TestPartition(OneWay)?$$' -strict -count=50 -v -timeout 1h
	for nodes in 3 5; do go test ./internal/e2e/cluster -run '^TestRaftIsLinearizable$$' -fault-nodes $$nodes -fault-rounds 40 -count=1 -v -timeout 1h; done
	go test ./internal/e2e -run '^TestAttacks$$' -attack 30s -count=1 -v -timeout 1h
	go test -race ./internal/e2e -run '^TestSixtyFourClientsOnEightKeys$$' -stress 1m -count=1 -v
	go -C deploy/check test -tags release -run '^(TestRelease|TestDemoWithComposeV2)$$' -count=1 -v
	FUZZTIME=60 tools/fuzz.sh

.PHONY: clean
clean: ## remove what was built
	rm -rf bin

# The steps of check, each on its own.

.PHONY: setup format vet lint generated tidy todo vulnerabilities
setup:
	@tools/setup.sh

format:
	@unformatted=$$(gofmt -l .); \
	if [[ -n $$unformatted ]]; then echo "not gofmt-ed:"; echo "$$unformatted"; exit 1; fi

vet:
	go vet ./...
	$(TOOL) staticcheck ./...
	go -C deploy/check vet ./...
	go -C bench vet ./...

lint: setup
	tools/lint.sh

# Compares before and after instead of asking git, so that it works on a tree with changes in it.
generated:
	@sums() { find . -name '*_templ.go' -exec cksum {} + | sort; }; \
	before=$$(sums); $(TOOL) templ generate -log-level error; \
	if [[ $$before != "$$(sums)" ]]; then echo "templ components were out of date: run make generate and commit"; exit 1; fi

tidy:
	go mod tidy -diff
	go -C tools mod tidy -diff
	go -C tools/nfpm mod tidy -diff
	go -C deploy/check mod tidy -diff
	go -C internal/web/codegen mod tidy -diff
	go -C bench mod tidy -diff

# The pattern is split so as not to find itself.
todo:
	@if grep -rnIwE 'TO''DO|FIX''ME|X''XX' --exclude-dir=.git --exclude-dir=bin --exclude=go.sum .; then \
		echo "finish it or file it: no such notes in the tree"; exit 1; fi

# A report, not a gate: its database is on the network, and a new entry there must not break an old commit.
vulnerabilities:
	@curl -fsSo /dev/null --max-time 10 https://vuln.go.dev/index/modules.json.gz && timeout 120 $(TOOL) govulncheck ./... || echo "govulncheck: findings above, or its database is out of reach; not a failure"
