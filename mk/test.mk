# Included by the Makefile: the runs of the Go tests.
#
# Which tests are quick, which are raced and which run on 32 bits are three choices. This file makes them for packages,
# and package test/kit/testrun for single tests.

# These packages take longest, so they start first.
slowest := ./node/wiring ./test ./test/promises ./test/site ./cmd/internal/edgectl ./node/mqtt ./test/sim ./test/story ./storage ./partition ./node/upstream
# slowest_first orders a list of packages. Go leaves out a package that is named a second time.
slowest_first = $(if $(filter ./...,$(1)),$(slowest),$(filter $(1),$(slowest))) $(1)

selected = $(if $(RUN),-run '$(RUN)') $(if $(SKIP),-skip '$(SKIP)')
run_tests = $(TEST) -p $(AT_ONCE) -parallel $(AT_ONCE) -timeout $(TIMEOUT) $(selected)

# chosen is the packages that PKGS names, or else the list $(1).
chosen = $(if $(filter ./...,$(PKGS)),$(1),$(PKGS))

# A package is raced if its code or its tests start goroutines or take locks. The tests in test/ run nodes as processes,
# which the race detector does not see.
shares_memory := ^\s*go [a-zA-Z(]|"sync(/atomic)?"|errgroup|AfterFunc
RACED_PKGS = $(filter-out ./test ./test/promises ./test/site,$(shell \
	for dir in $$(go list ./... | sed 's/^edged/./'); do ! grep -qE '$(subst ','\'',$(shares_memory))' $$dir/*.go || echo $$dir; done))

# SHORT=1 races only whole nodes, in which the goroutines of the other packages meet.
raced = $(call chosen,$(if $(SHORT),./node/wiring,$(RACED_PKGS)))

# The quick run leaves out most tests of these packages, because they start whole nodes. In the other packages a full run
# mostly adds seeds and bytes to the quick tests.
NODE_PKGS := ./node/wiring ./test ./test/promises ./test/site ./test/pace ./cmd/edged

# CI sets HEAVY=1, and then runs all tests of NODE_PKGS by make test-nodes.
other_pkgs = $(filter-out $(NODE_PKGS),$(shell go list ./... | sed 's/^edged/./'))
quick_pkgs = $(if $(HEAVY),$(call chosen,$(other_pkgs)),$(PKGS))

# These packages read and write bytes. Whole clusters are the same code above them.
BITS32_PKGS := ./record ./storage ./partition ./node/metadata ./internal/coordinator/consumergroup ./gossip ./transport/... ./client ./node/upstream \
	./node/mqtt ./node/mqtt/mqtt...

##@ Everyday

# A test that is named runs even if it is not quick.
.PHONY: test
test: export EDGED_TEST_LIGHT = $(if $(RUN)$(HEAVY),,1)
test: export GOGC ?= $(if $(spare_memory),400,100)
test: go-ready ## run the quick tests (PKGS=./record for one package, RUN=TestName for one test, HEAVY=1 for what CI runs beside test-nodes)
	@$(run_tests) $(if $(RUN),,-short) $(call slowest_first,$(quick_pkgs))

.PHONY: test-nodes
test-nodes: go-ready ## run all tests of whole nodes, also the stored data of each release and the upgrade from the last release
	@$(run_tests) $(NODE_PKGS)

.PHONY: test-full
test-full: go-ready ## run the tests of whole nodes, and all other tests at their full size
	@$(run_tests) $(call slowest_first,$(PKGS))

.PHONY: test-race
test-race: go-ready ## run the tests of concurrent code with the race detector (needs a C compiler; SHORT=1 for ./node/wiring only)
	@CGO_ENABLED=1 $(run_tests) -race $(if $(SHORT),-short) $(call slowest_first,$(raced))

##@ Further tests

# go test -c would also link each test, and Go's cache keeps no linked test.
.PHONY: compile-race
compile-race: go-ready ## compile what test-race needs into Go's cache, and run nothing
	@CGO_ENABLED=1 go list -race -test -deps -export $(raced) >/dev/null

.PHONY: test-upgrades
test-upgrades: go-ready ## test all upgrades; test-nodes has that from the last release
	EDGED_TEST_LONG=1 $(TEST) -count=1 -v -timeout 40m -skip '^TestLists_' ./test/promises

.PHONY: test-32
test-32: go-ready ## run the tests of the code that reads and writes bytes as 32-bit programs, on a PC
	@GOARCH=386 $(run_tests) $(call slowest_first,$(call chosen,$(BITS32_PKGS)))

# These tests read files outside their modules, which Go's cache does not see. make try-image runs the image.
.PHONY: test-deploy
test-deploy: go-ready ## test the packer of releases and the files for containers, which are modules of their own
	go -C deploy/deb test -count=1 ./...
	go -C deploy/container test -count=1 -short .

.PHONY: try-cache
try-cache: go-ready ## break a program, a page and a document in a copy of the tree, and see make test fail
	@mk/try-cache

# A statement counts as covered if a test of any package in PKGS runs it. Nodes that run as processes are not counted.
.PHONY: cover
cover: go-ready ## measure what the tests cover, across packages (PKGS="./node/mqtt ./client" for some)
	@mkdir -p bin
	@packages=$$(go list $(PKGS) | paste -s -d ,); \
	$(run_tests) -coverpkg "$$packages" -coverprofile bin/cover.out $(PKGS) | sed 's/\tcoverage: .*//'
	@awk -f mk/cover.awk bin/cover.out
	@echo "to see the lines: go tool cover -html bin/cover.out"
