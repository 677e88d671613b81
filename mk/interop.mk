# Included by the Makefile: the targets that run the module in test/interop.

##@ Compare with Kafka

.PHONY: interop
interop: ## try Kafka's and MQTT clients against real nodes (JUDGES="kcat kgo" for some, SHORT=1 for less, QUIET=1 for only failures and the table)
	cd test/interop && go vet ./... && JUDGES="$(JUDGES)" SHORT="$(SHORT)" $(TEST) -count=1 -parallel 3 -timeout 45m $(if $(QUIET),,-v)

.PHONY: interop-clients
interop-clients: ## install what make interop needs, and no more
	cd test/interop && go vet ./... && INSTALL=1 JUDGES="$(JUDGES)" $(TEST) -count=1 -timeout 30m -run 'TestInstall$$' .

SUITES ?= kgo kafka-go sarama librdkafka
.PHONY: test-page
test-page: ## open the page of a node in Chromium (PICTURES=DIR keeps pictures)
	cd test/interop && go test -count=1 -timeout $(TIMEOUT) -run TestPage .

.PHONY: interop-suites
interop-suites: ## run the test suites of Kafka clients against edged (SUITES="kgo sarama", ONLY=transactions; half an hour; root)
	cd test/interop && SUITES="$(SUITES)" ONLY="$(ONLY)" go test -count=1 -timeout 60m -run TestSuites -v .

STRESS ?= 10m
.PHONY: interop-stress
interop-stress: ## run 24 Java clients against nodes of 64 MiB while leaders are killed (STRESS=10m)
	cd test/interop && JUDGES=java STRESS=$(STRESS) go test -count=1 -timeout 60m -run 'TestStress$$' -v .

.PHONY: interop-transactions
interop-transactions: ## copy exactly once with Streams and three clients under kills, directly and by kafka-proxy (FOR=10m each)
	cd test/interop && FOR=$(or $(FOR),10m) go test -count=1 -timeout 0 -run 'TestTransactions$$' -v .

.PHONY: bench-transactions
bench-transactions: ## commit the same transactions to edged and Apache Kafka, and print a table (TURNS=5)
	cd test/interop && PEERS=1 go test -count=1 -timeout 60m -run 'TestCommits$$' -v .

.PHONY: bench-before
bench-before: ## compare plain writers with those of an earlier commit (BEFORE=HEAD, TURNS=5)
	cd test/interop && BEFORE=$(or $(BEFORE),HEAD) go test -count=1 -timeout 60m -run 'TestBefore$$' -v .

.PHONY: interop-ports
interop-ports: ## measure the Kafka port beside the native port
	cd test/interop && PORTS=1 go test -count=1 -timeout $(TIMEOUT) -run TestPorts -v .

MQTT_CUTS ?= 33
.PHONY: interop-mqtt-cuts
interop-mqtt-cuts: ## let leaders die, freeze and lose their cable under 100 MQTT clients (MQTT_CUTS=33; minutes; root)
	cd test/interop && JUDGES=sensors CUTS=$(MQTT_CUTS) go test -count=1 -timeout 60m -run 'TestMQTTKills$$' -v .

.PHONY: interop-mqtt-links
interop-mqtt-links: ## drop the links of 200 real MQTT clients at random while nodes are killed (FOR=10m)
	cd test/interop && FOR=$(or $(FOR),10m) go test -count=1 -timeout 0 -run 'TestMQTTLinks$$' -v .

.PHONY: interop-bridge
interop-bridge: ## tell stories of faults to edged's bridge and to mosquitto's, and compare the outcomes (STORIES=40)
	cd test/interop && STORIES=$(or $(STORIES),40) go test -count=1 -timeout 0 -run 'TestBridgeStories$$' .

.PHONY: bench-mqtt
bench-mqtt: ## serve the same MQTT clients by edged, mosquitto and NATS, and print a table
	cd test/interop && PEERS=1 go test -count=1 -timeout $(TIMEOUT) -run 'TestMQTTPeers$$' -v .

.PHONY: bench-peers
bench-peers: ## compare edged with NATS and mosquitto, and print tables (CHART=FILE draws one)
	cd test/interop && PEERS=1 CHART=$(abspath $(CHART)) go test -count=1 -v -timeout 60m -run 'Test(Peers|Links|MQTTPeers)$$' .

.PHONY: bench-arm
bench-arm: ## count the instructions of edged and NATS on emulated ARM boards (needs qemu-user and a C compiler)
	cd test/interop && PEERS=1 go test -count=1 -v -timeout 60m -run 'TestPeersOnARM$$' .

.PHONY: interop-kafka
interop-kafka: ## compare edged's answers with those of Apache Kafka (Java 17, Maven)
	cd test/interop && go test -count=1 -timeout $(TIMEOUT) ./kafka
