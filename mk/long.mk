# Included by the Makefile: simulations, fuzzing, power cuts and benchmarks.

FUZZTIME ?= 30s
SEEDS    ?= 100
SIM_FOR  ?=
STORIES  ?= 10000
# Where planted faults are hunted.
FAULT_PKGS ?= ./partition ./test/sim ./node/mqtt

##@ Test at length

# The build flag for a runtime in which a seed repeats its run; see test/sim/README.md.
sim_runtime = $$(go run ./test/sim/overlay bin/overlay)

.PHONY: sim-build
sim-build:
	mkdir -p bin
	$(TEST) $(sim_runtime) -vet=off -tags "$(TAGS),$(if $(FAULT),edged_faults)" -c -o bin/sim.test ./test/sim

run_sim = EDGED_SIM_FROM=$(SEED) EDGED_SIM_PROFILE=$(PROFILE) EDGED_SIM_FAULT=$(FAULT) bin/sim.test -test.timeout 0

.PHONY: sim
sim: sim-build ## run the simulated cluster with many seeds (SEEDS=100, or for a time: SIM_FOR=3m)
	EDGED_SIM_SEEDS=$(SEEDS) EDGED_SIM_FOR=$(SIM_FOR) EDGED_SIM_WORKERS=$$(nproc) $(run_sim) -test.failfast -test.run '^TestSim(_sameSeedAgain)?$$'

.PHONY: replay
replay: sim-build ## repeat one run of the simulated cluster and print its story (SEED=37 PROFILE=splits)
	EDGED_SIM_SEEDS=1 EDGED_SIM_STORY=1 $(run_sim) -test.run '^TestSim$$'

# A story uses one core, so each core gets processes of its own, with 500 seeds each.
.PHONY: stories
stories: ## play random MQTT stories against the reference model, on all cores (STORIES=10000)
	mkdir -p bin
	$(TEST) -c -o bin/mqtt.test ./node/mqtt
	@awk 'BEGIN { for (i = 0; i < $(STORIES); i += 500) print "EDGED_STORIES_FROM=" i, "EDGED_STORIES=" ($(STORIES) - i < 500 ? $(STORIES) - i : 500) }' | \
		GODEBUG=tracebacklabels=1 xargs -L 1 -P "$$(nproc)" sh -c \
		'out=$$(env "$$0" "$$1" bin/mqtt.test -test.run "^TestStories$$" -test.timeout $(TIMEOUT) 2>&1) || { printf "%s\n" "$$out"; exit 1; }'
	@echo "stories: all $(STORIES) kept every law"

# A story that has begun is played to its end. Each wait of a story has a timeout of its own.
.PHONY: site-stories
site-stories: ## take a site through its owner's acts (SEED=7, or new seeds: FOR=10m; ALL=1 as root for all acts; BIN=DIR or a commit)
	EDGED_SITE_SEED='$(SEED)' EDGED_SITE_TIME='$(FOR)' EDGED_SITE_ALL='$(ALL)' EDGED_SITE_BIN='$(BIN)' \
		$(TEST) -count=1 -v -timeout 0 ./test/site

# A node in virtual time runs some hundred times as fast as the clock. A whole year is SITE_FOR=8760h.
SITE_FOR ?= 168h
.PHONY: year
year: ## run a site's load in virtual time: flat memory, bytes and flushes a day (SITE_FOR=168h)
	EDGED_SITE_FOR=$(SITE_FOR) $(TEST) -count=1 -v -timeout 0 -run '^TestYear$$' ./test/story

.PHONY: faults
faults: ## check that the tests find each planted fault (FAULT_PKGS=./partition for half of them)
	$(TEST) -count=1 -timeout 60m -tags $(TAGS),edged_faults -run '^TestFaults_' $(if $(filter ./test/sim,$(FAULT_PKGS)),$(sim_runtime)) $(FAULT_PKGS)

# gremlins is installed by version, like the linter. Its timeout is a multiple of its first run, hence -count=1. A finding
# of vet would count as a kill. Go's coverage leaves out the conditions of a switch, so they show as NOT COVERED.
MUTATE_VERSION := v0.6.0
MUTATE_FLAGS   ?=
mutator        := bin/tools/gremlins-$(MUTATE_VERSION)/gremlins
.PHONY: mutate
mutate: go-ready ## change one operator at a time, and list what the package's quick tests miss (PKG=./internal/rights; FILES=own.go for some)
	@[ -d "$(PKG)" ] || { echo "mutate needs the folder of one package, as in: make mutate PKG=./internal/rights" >&2; exit 1; }
	@[ -x $(mutator) ] || GOBIN="$(CURDIR)/$(dir $(mutator))" go install github.com/go-gremlins/gremlins/cmd/gremlins@$(MUTATE_VERSION)
	@GOFLAGS="$$GOFLAGS -vet=off -short -count=1" $(mutator) unleash --invert-logical --timeout-coefficient 10 --output-statuses lct \
		$(if $(FILES),$(patsubst %,-E '^%(/|$$)',$(filter-out $(FILES),$(notdir $(wildcard $(PKG)/*))))) $(MUTATE_FLAGS) $(PKG)

.PHONY: fuzz
fuzz: ## run every fuzz target for a while (FUZZTIME=30s); finds go to testdata/fuzz
	@grep -rEo --include='*_test.go' '^func Fuzz[A-Za-z0-9_]+' . | sed -E 's|^(.*)/[^/]*:func (.*)|\1 \2|' | sort | \
	{ code=0; while read -r dir target; do \
		echo "== $$dir $$target"; \
		$(TEST) -run '^$$' -fuzz "^$$target$$" -fuzztime $(FUZZTIME) -fuzzminimizetime 20x "$$dir" || code=1; \
	done; exit $$code; }

.PHONY: test-long
test-long: ## run the tests with real processes at length, and print figures (root)
	EDGED_TEST_LONG=1 $(TEST) -count=1 -v -timeout 2h $(selected) ./test
	EDGED_TEST_LONG=1 $(TEST) -count=1 -v -timeout 1h -run '^TestLists_' ./test/promises

CUTS ?= 200
.PHONY: power-cut
power-cut: ## cut the power of one node and of three under load (CUTS=200; root)
	EDGED_POWER_CUTS=$(CUTS) go test -count=1 ./test/kit/card
	EDGED_POWER_CUTS=$(CUTS) go test -count=1 -v -timeout 5h -run '^Test(PowerCut|SlowCard)_' ./test

.PHONY: power-cut-short
power-cut-short: ## cut it five times each (root)
	$(TEST) -c -o bin/power.test ./test
	cd test && EDGED_POWER_CUTS=5 timeout --kill-after=10 300 ../bin/power.test -test.v -test.timeout 280s -test.run '^TestPowerCut_' || \
		{ cd .. && EDGED_POWER_CUTS=1 timeout 60 go test -count=1 -run '^TestSweep' ./test/kit/card; exit 1; } # nothing stays mounted

.PHONY: bench
bench: ## run all benchmarks (PKGS=./storage for one package)
	go test -run '^$$' -bench . -benchmem $(PKGS)

.PHONY: bench-acks
bench-acks: ## measure what acks=1 gains in latency, and in the pause after a follower has died
	$(TEST) -run '^$$' -bench AcksOne -benchtime 1x ./node/wiring

# BIN is a directory with another edged. NODES="1 3" chooses the clusters, and the words of WAYS choose the rows.
run_pace = EDGED_PACE_BIN='$(abspath $(or $(BIN),bin))' EDGED_PACE_NODES='$(NODES)' EDGED_PACE_WAYS='$(WAYS)' \
	EDGED_PACE_FOR='$(FOR)' $(TEST) -count=1 -v -timeout 0 ./test/pace

.PHONY: bench-card
bench-card: $(if $(BIN),,build) ## measure each way in on cards whose flush takes 30 ms (WAYS="proxy HTTP", NODES=3, BIN=DIR; root)
	$(run_pace) -run '^TestCard$$'

.PHONY: overload
overload: $(if $(BIN),,build) ## offer each way in twice what it takes on such cards (FOR=2m, WAYS="direct proxy HTTP MQTT native"; root)
	$(run_pace) -run '^TestOverload_'

# DATA is a data directory that the first run fills, and later runs reuse. SIZE=10 leaves 2 GB there.
# FULL is such a directory for the site near its limits. That site has one size, so a SIZE above 1 runs only the searches.
.PHONY: bench-aged
bench-aged: $(if $(BIN),,build) ## measure a year-old site, and a site near its limits (SIZE=1 or 10, DATA=DIR, FULL=DIR, BIN=DIR)
	EDGED_AGED_SIZE='$(or $(SIZE),1)' EDGED_AGED_DATA='$(abspath $(DATA))' EDGED_TEST_BIN='$(abspath $(or $(BIN),bin))' \
		EDGED_AGED_FULL='$(abspath $(FULL))' \
		$(TEST) -count=1 -v -timeout 2h -run '^TestAged$(if $(filter-out 1,$(SIZE)),$$)' ./test

.PHONY: bench-growth
bench-growth: $(if $(BIN),,build) ## check that ten times the topics or retained values cost at most 13 times the CPU (BIN=DIR)
	EDGED_GROWTH=1 EDGED_TEST_BIN='$(abspath $(or $(BIN),bin))' $(TEST) -count=1 -v -timeout 1h -run '^TestGrowth_' ./test

DEVICES ?= 200
.PHONY: bench-charts
bench-charts: ## measure one key's day, month and year at a site with DEVICES=200
	EDGED_DEVICES=$(DEVICES) go test -count=1 -v -timeout 1h -run '^TestCharts$$' ./test

EMBED_CGO ?= 0 1
.PHONY: try-embed
try-embed: ## build and run the example of docs/reference/embed.md as another module, without and with cgo
	mk/try-embed $(EMBED_CGO)
