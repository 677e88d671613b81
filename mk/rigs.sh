# shellcheck shell=bash
# The rigs of mk/release-check. The name of each function is that of its row in the table.
# shellcheck disable=SC2034 # mk/release-check reads the lanes

# Each lane runs one rig at a time. The first three lanes run beside each other, and the rigs with time bounds follow.
# The computing lane gets what these four lanes leave of the machine. The last lane runs alone: it has the benchmarks
# and the clients' pauses, which the manual quotes.
connecting=(recipes upgrades test-cache installation vulnerabilities)
failing=(kafka-answers client-suites power-cuts bridge-stories)
emulating=(container openrc kernels arm-tests board)
timed=(clients troubles pager processes site-stories full-tests races tests-32 planted-faults simulation)
computing=(lint packages reproducible embedding mqtt-stories site-days fuzz)
measuring=(finds-leader mqtt-clients overload pis bench-processes bench-card bench-aged bench-growth)

# These rigs only refresh the manual's figures. make figures runs them, in place of all lanes.
figures=(bench-pi bench-acks bench-peers bench-mqtt bench-charts)

# A check that ends with 0 has no results but "passed" and these. Debian has no Grafana, and the database is on the internet.
no_database="the database of vulnerabilities cannot be reached"
declare -A excused=(
	[recipes]="not run in part: grafana"
	[vulnerabilities]="not run: $no_database"
)

# The lanes must not write the same files in bin and dist at once. So a rig that packs gets a clone of its own.
in_a_clone() {
	clone=$(mktemp -d)
	trap 'rm -rf "$clone"' EXIT
	git clone -q . "$clone"
	cd "$clone" || exit
}

# The tests of make interop are several rigs, so that a stopped check repeats little. No test is left out, because
# the rig clients has each test that no other rig names.
leader_tests='^Test(FindsLeader|Cuts)'
mqtt_tests='^Test(MQTT|HomeAssistant)'
recipe_tests='^Test(Recipes|Page)'
story_tests='^TestBridgeStories'
trouble_tests='^TestTroubles'
pager_tests='^TestAlerts'

interop() {
	need_root
	need chromium keepalived avahi-daemon nft:nftables ip:iproute2
	make interop "$@"
}

rig_finds_leader() { interop RUN="$leader_tests"; }
rig_mqtt_clients() { interop RUN="$mqtt_tests"; }
rig_recipes() { interop RUN="$recipe_tests"; }
rig_clients() { interop SKIP="$leader_tests|$mqtt_tests|$recipe_tests|$story_tests|$trouble_tests|$pager_tests"; }

rig_client_suites() {
	need_root
	make interop-suites
}

rig_bridge_stories() { make interop-bridge STORIES=8; }

rig_kafka_answers() {
	need java:default-jdk-headless mvn:maven
	make interop-kafka
}

need_cards() {
	need_root
	need mkfs.ext4:e2fsprogs
	[ -e /dev/fuse ] || not_run "it needs /dev/fuse"
	[ -e /dev/loop-control ] || not_run "it needs a loop device"
}

rig_power_cuts() {
	need_cards
	make power-cut CUTS=20
}

rig_troubles() {
	need_cards
	need ip:iproute2 mosquitto_pub:mosquitto-clients
	make interop-troubles
}

rig_pager() {
	need_cards
	need ip:iproute2 prometheus
	make interop-pager
}

rig_overload() {
	need_cards
	make overload
}

rig_bench_card() {
	need_cards
	make bench-card
}

rig_pis() {
	need_cards
	make test-pi
}

rig_bench_pi() {
	need_cards
	need java:default-jdk-headless mvn:maven
	make bench-pi BEFORE="$(awk 'END { print $2 }' test/kit/released/list.txt)" # This is the last release.
}

rig_upgrades() {
	need strace
	make test-upgrades
}

# The release becomes the linter's base, so none of its lines is checked later.
rig_lint() { make lint; }

rig_full_tests() { make test-full; }

rig_races() {
	need gcc
	make test-race
}

rig_tests_32() {
	[ "$(uname -m)" = x86_64 ] || not_run "it needs a PC"
	make test-32
}

rig_test_cache() { make try-cache; }

rig_installation() {
	in_a_clone
	make try-install
}

# The manual quotes the times of a failover and the cost of silent topics, so these tests get the machine to themselves.
quoted_tests='^Test(Failover|SilentTopics_cpu)'

rig_bench_processes() { EDGED_TEST_LONG=1 go test -vet=off -count=1 -parallel 1 -v -timeout 1h -run "$quoted_tests" ./test; }

rig_processes() {
	need_root
	need ip:iproute2 nft:nftables keepalived curl
	make test-long SKIP="$quoted_tests"
}

# The stories run twenty nodes at once, which leaves no room for other rigs.
rig_site_stories() {
	need_root
	need mkfs.ext4:e2fsprogs mkfs.ntfs:ntfs-3g ip:iproute2 keepalived
	[ -e /dev/fuse ] || not_run "it needs /dev/fuse"
	[ -e /dev/loop-control ] || not_run "it needs a loop device"
	make site-stories ALL=1 FOR=10m
}

need_emulators() {
	need_root
	need mmdebstrap qemu-system-arm mkfs.ext4:e2fsprogs depmod:kmod cpio xz:xz-utils
}

rig_board() {
	need_emulators
	make try-device
}

rig_kernels() {
	need_emulators
	make try-kernels
}

rig_arm_tests() {
	need qemu-arm-static:qemu-user-static
	make test-arm
}

rig_container() {
	need_root
	need podman runc containerd nft:nftables kcat mosquitto_pub:mosquitto-clients curl
	make try-image
}

rig_openrc() {
	need_root
	make try-openrc
}

# make stops at the first finding, so a lost connection cannot hide a finding.
rig_vulnerabilities() {
	local said code=0
	said=$(make check-vulns 2>&1) || code=$?
	echo "$said"
	if grep -qE 'fetching vulnerabilities: .*(Get "|HTTP GET )' <<<"$said"; then not_run "$no_database"; fi
	return "$code"
}

rig_packages() {
	need zip lintian shellcheck mandoc groff zsh fish
	in_a_clone
	make release
	make check-deb check-laptops
	cd dist || exit
	sha256sum --check --strict SHA256SUMS
	grep -q cockroachdb/pebble edged-*.cdx.json
}

rig_reproducible() {
	need zip
	make check-reproducible
}

rig_embedding() {
	need gcc
	make try-embed
}

rig_planted_faults() { make faults; }
rig_simulation() { make sim SEEDS=400; }
rig_mqtt_stories() { make stories STORIES=5000; }
rig_site_days() { make year SITE_FOR=72h; }

# A find is a new file, with which no other rig would count. So the finds go from a clone into the log.
rig_fuzz() {
	in_a_clone
	make fuzz FUZZTIME=2000x && return # With a time in place of a count, Go may report its own deadline as a failure.
	git ls-files --others --exclude-standard | xargs -r tail -v -n +1
	return 1
}

# Go ends with 0 if no benchmark has the name.
rig_bench_acks() {
	local said code=0
	said=$(make bench-acks 2>&1) || code=$?
	echo "$said"
	grep -q '^BenchmarkAcksOne' <<<"$said"
	return "$code"
}

rig_bench_peers() { make bench-peers; }
rig_bench_mqtt() { make bench-mqtt; }
rig_bench_growth() { make bench-growth; }

rig_bench_charts() {
	make bench-charts DEVICES=200
	make bench-charts DEVICES=2000
}

rig_bench_aged() {
	make bench-aged SIZE=1
	make bench-aged SIZE=10
}
