# Included by the Makefile: the targets that run the module in test/interop.

##@ Try with other programs

# QUIET=1 prints only failures and the table.
.PHONY: interop
interop: ## try Kafka's and MQTT clients against real nodes (JUDGES="kcat kgo" or RUN=TestPage for some, SKIP=TestPage for the others, SHORT=1 for less)
	cd test/interop && go vet ./... && JUDGES="$(JUDGES)" SHORT="$(SHORT)" $(TEST) -count=1 -parallel 3 -timeout 45m $(selected) $(if $(QUIET),,-v)

# Three tests of the page and the demo draw the pictures. docs/ changes only after all four have passed.
readme_pictures := leaders.png sample-chart.png sample-home.png leader-dies.svg
.PHONY: pictures
pictures: build ## draw all pictures of the README again, from real nodes (needs Linux and chromium)
	@command -v chromium >/dev/null || { echo "the pictures need chromium in PATH: install it" >&2; exit 1; }
	dir=$$(mktemp -d); trap 'rm -r "$$dir"' EXIT; \
		(cd test/interop && PICTURES=$$dir $(TEST) -count=1 -v -run '^TestPage_(leaders|sensors|sampleHome)$$' .); \
		go run ./test/demo -picture "$$dir/leader-dies.svg"; \
		cd "$$dir"; cp $(readme_pictures) "$(CURDIR)/docs/"

.PHONY: interop-clients
interop-clients: ## install what make interop needs, and no more
	cd test/interop && go vet ./... && INSTALL=1 JUDGES="$(JUDGES)" $(TEST) -count=1 -timeout 30m -run 'TestInstall$$' .

# The troubles wait most of the time. EDGED_TEST_BIN names a folder with another edged and edgectl.
TROUBLES_AT_ONCE ?= 3
.PHONY: interop-troubles
interop-troubles: ## run real clients through passing troubles, and print a table (TROUBLE="power cut" for some; root)
	cd test/interop && TROUBLE="$(TROUBLE)" SHORT="$(SHORT)" $(TEST) -count=1 -parallel $(TROUBLES_AT_ONCE) -timeout 45m -run '^TestTroubles' -v .

.PHONY: interop-pager
interop-pager: ## run Prometheus with the shipped rules beside three nodes (CASE="crashes" for some; root)
	cd test/interop && CASE="$(CASE)" $(TEST) -count=1 -parallel 4 -timeout 30m -run '^TestAlerts' -v .

SUITES ?= kgo kafka-go sarama librdkafka
.PHONY: interop-suites
interop-suites: ## run the test suites of Kafka clients against edged (SUITES="kgo sarama", ONLY=transactions; root)
	cd test/interop && SUITES="$(SUITES)" ONLY="$(ONLY)" go test -count=1 -timeout 60m -run TestSuites -v .

.PHONY: bench-before
bench-before: ## compare plain writers with those of an earlier commit (BEFORE=HEAD, TURNS=5)
	cd test/interop && BEFORE=$(or $(BEFORE),HEAD) go test -count=1 -timeout 60m -run 'TestBefore$$' -v .

.PHONY: interop-bridge
interop-bridge: ## tell stories of faults to edged's bridge and to mosquitto's, and compare the outcomes (STORIES=40)
	cd test/interop && STORIES=$(or $(STORIES),40) go test -count=1 -timeout 0 -run 'TestBridgeStories$$' .

.PHONY: bench-mqtt
bench-mqtt: ## serve the same MQTT clients by edged, mosquitto and NATS, and print a table
	cd test/interop && PEERS=1 go test -count=1 -timeout $(TIMEOUT) -run 'TestMQTTPeers$$' -v .

.PHONY: bench-peers
bench-peers: ## measure edged beside Apache Kafka, NATS and mosquitto, and print tables (Java 17, Maven; CHART=FILE draws one)
	cd test/interop && PEERS=1 CHART=$(abspath $(CHART)) go test -count=1 -v -timeout 60m -run 'Test(Peers|PeersOnCards|PeersElection|Links)$$' .

.PHONY: bench-peers-card
bench-peers-card: ## run only the loads and starts of bench-peers that are on slow cards (root; SHORT=1 only tries it)
	cd test/interop && PEERS=1 $(TEST) -count=1 -v -timeout $(TIMEOUT) -run 'TestPeersOnCards$$' .

.PHONY: bench-peers-election
bench-peers-election: ## run only the election of bench-peers that is beside a slow card (root; SHORT=1 only tries it)
	cd test/interop && PEERS=1 $(TEST) -count=1 -v -timeout $(TIMEOUT) -run 'TestPeersElection$$' .

.PHONY: test-pi
test-pi: ## run storms of sign-ins, frames and a copy on simulated Pis (root)
	PI=1 $(TEST) -count=1 ./test/kit/pi
	cd test/interop && PI=1 $(TEST) -count=1 -v -timeout $(TIMEOUT) -run '^TestPi_' .

.PHONY: bench-pi
bench-pi: ## measure edged and its peers on simulated Pis (PART=oneNode, returningNode, mqtt or sizes; SHORT=1 for one round; BEFORE=COMMIT adds a column; root)
	cd test/interop && PI=1 SHORT="$(SHORT)" BEFORE="$(BEFORE)" $(TEST) -count=1 -v -timeout 75m -run '^TestPiBench_$(PART)' .

.PHONY: interop-kafka
interop-kafka: ## compare edged's answers with those of Apache Kafka (Java 17, Maven)
	cd test/interop && go test -count=1 -timeout $(TIMEOUT) ./kafka
