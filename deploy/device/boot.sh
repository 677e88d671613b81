# What a board may find when its power returns.
# shellcheck shell=bash disable=SC2154 # the file checks sets the variables

# prepare_boot runs before edged starts. The kernel's command line names the state.
prepare_boot() {
	case $(</proc/cmdline) in
	*try.state=lan*) connect_lan ;;
	*try.state=offline*) date -s 1970-01-02 ;; # systemd has moved the clock to the day on which it was built
	*try.state=two_networks*) connect eth0 192.168.1 && connect wlan0 10.42.0 ;;
	*try.state=vpn*) connect wg0 10.8.0 ;;
	*try.state=full_card*) connect_lan && fill_card ;;
	esac
}

connect_lan() { connect eth0 192.168.1 && ip route add default via 192.168.1.2; }

boot_ends() {
	# On a busy host the other units take minutes. The share of edged has its own bound below.
	seconds=400 eventually "the boot reaches multi-user.target" active systemctl is-active multi-user.target
	echo "$(uname -mr), $(since_boot) s after power on"
	[ "$(show ActiveState)" = active ] || return 0
	local took=$((($(show ActiveEnterTimestampMonotonic) - $(show ExecMainStartTimestampMonotonic)) / 1000000))
	expect "edged was ready after $took s, within the unit's 90 s" "$((took < 90))" 1
}

# keep_publishing NAME [full] returns while a sensor still publishes the numbers from 1, and prints each acknowledgement.
# mosquitto_pub gives the Nth message the id N.
keep_publishing() {
	sync # the settings of the step
	rm -f /run/publishing
	seq 60000 | stdbuf -oL mosquitto_pub -d -l -q 1 -t "cut/$1" 2>&1 | while read -r line; do
		[[ $line =~ PUBACK\ \(Mid:\ ([0-9]+) ]] || continue
		echo "ACKED ${BASH_REMATCH[1]}"
		((BASH_REMATCH[1] < 300)) || : >/run/publishing
	done &
	seconds=400 eventually "a sensor publishes" /run/publishing left /run/publishing
	[ "${2:-}" != full ] || fill_card
}

# has_records NAME ACKED expects the numbers from 1, each once and in order, up to the last acknowledged one at least.
has_records() {
	local stored
	ctl consume "cut/$1" >/run/stored
	stored=$(wc -l </run/stored)
	expect "$2 records were acknowledged before the cut, and $stored are stored" "$(($2 > 0 && stored >= $2))" 1
	succeeds "each once and in order" cmp /run/stored <(seq "$stored")
}

stores_locally() {
	expect "the node runs" "$(show ActiveState) after $(show NRestarts) restarts" "active after 0 restarts"
	succeeds "a local sensor is stored" publish "local/$1" 1
}

# serves NAME ADDRESS expects that clients on a network are sent to the board's address on that network.
serves() {
	local topic=from/$1/$RANDOM
	succeeds "$1: MQTT publishes" from "$1" timeout 60 mosquitto_pub -h "$2" -q 1 -t "$topic" -m "$topic"
	expect "$1: Kafka's metadata" "$(from "$1" kcat -L -m 30 -b "$2" 2>&1 | grep ' at ')" "* at $2:9092*"
	expect "$1: Kafka reads" "$(from "$1" timeout 30 kcat -C -q -e -o -1 -b "$2" -t mqtt 2>&1)" "*$topic*"
	expect "$1: edgectl reads" "$(from "$1" edgectl --timeout 30s --node "$2:7400" consume "$topic" 2>&1)" "$topic"
	expect "$1: HTTP reads" "$(from "$1" curl -sSL "$2:7480/topics/mqtt/records?key=$topic&last=1" 2>&1)" "*$topic*"
}

add_late_listener() { set_setting 'mqtt-listener = ["192.168.1.1:1884 anonymous=yes"]'; }

# offline has no network, a listener whose address is missing, and a clock in 1970.
offline() {
	expect "the board has only loopback, in the year" "$(ls /sys/class/net) $(date +%Y)" "lo 1970"
	stores_locally offline
	eventually "the missing address is a finding" "*192.168.1.1:1884*" findings
	succeeds "a reading arrives before the clock is set" publish early/temperature 19.5
}

findings() { edgectl status 2>&1 | grep -E '^(problem|advice|warning)'; }

# clock_is_set SECONDS does what systemd-timesyncd does when it reaches a server.
clock_is_set() {
	local stamp
	date -s "@$1"
	install -D /dev/null /run/systemd/timesync/synchronized
	eventually "the reading is found in the last hour" 19.5 edgectl consume early/temperature --from -1h
	stamp=$(ctl consume early/temperature --csv | tail -n 1)
	expect "exported with its true date" "$stamp" "$(date +%Y-%m)*"
	expect "and charted" "$(curl -sS 'localhost:7480/topics/mqtt/series?key=early/temperature&from=-1h')" "*19.5*"
	# The list of devices takes a correction 2 s after the readers do, because the other nodes must read it first.
	seconds=10 eventually "its device was seen just now" "*[ 0-9][sm] *" early_device
}

early_device() { ctl devices | grep early; }

address_appears() {
	connect_lan
	eventually "the listener takes its address up" "*192.168.1.1:1884*" ss -Hltn 'sport = 1884'
	succeeds "and accepts a sensor" from eth0 timeout 60 mosquitto_pub -h 192.168.1.1 -p 1884 -q 1 -t late/door -m open
	eventually "the finding ends" 0 sh -c 'edgectl status 2>&1 | grep -cE "^(problem|advice|warning).*1884"'
	serves eth0 192.168.1.1
	unset_setting mqtt-listener
}

two_networks() {
	expect "there is no default route" "$(ip route show default)" ""
	stores_locally two-networks
	serves eth0 192.168.1.1
	serves wlan0 10.42.0.1
}

vpn_first() {
	stores_locally vpn-first
	connect_lan
	serves eth0 192.168.1.1
	serves wg0 10.8.0.1
	edgectl doctor 2>&1 | grep -E '192\.168\.1\.1|10\.8\.0\.1' || true
}

# fill_card takes all that is free, as a log of root would.
fill_card() {
	local size
	for size in 256M 16M 1M 64K 4K; do
		while fallocate -l "$size" "$(mktemp /var/log/filler.XXXXXX 2>/dev/null)" 2>/dev/null; do :; done
	done
	sync /var/log/filler.*
}

full_card() {
	expect "bytes free on the card" "$(df --output=avail -B 1 / | tail -n 1 | xargs)" 0
	expect "the node has reported ready" "$(show ActiveState)" active
	eventually "and says why it is degraded" "*@(full|space)*" show StatusText
	edgectl status 2>&1
	eventually "live messages pass" on \
		sh -c 'timeout 10 mosquitto_sub -t full/live -C 1 & sleep 4; mosquitto_pub -t full/live -m on; wait'
	rm /var/log/filler.*
	eventually "with space, the node stores again" stored sh -c 'timeout 20 mosquitto_pub -q 1 -t full/over -m 1 && echo stored'
}

# turn_on_udev lets systemd see disks from the next boot on.
turn_on_udev() {
	systemctl unmask --quiet systemd-{udevd,udev-trigger}.service systemd-udevd-{control,kernel}.socket
	sync
}

# move_to_ssd types the two steps of the guide. The board's third disk stands for the guide's partition.
move_to_ssd() {
	publish ssd/before kept
	ln -s vdc /dev/sda1
	type_ssd_blocks 1 2
}

# new_card_beside_ssd follows a purge, which has left the data on the SSD.
new_card_beside_ssd() {
	umount /mnt/ssd
	sed -i /edged-ssd/d /etc/fstab
	rm -rf /etc/systemd/system/edged.service.d
	install_only
	type_ssd_blocks 1 3
	sync
}

type_ssd_blocks() {
	local n
	for n in "$@"; do
		succeeds "\$ $(block ssd.md "$n" | head -n 1) ..." as_pi "set -e; $(block ssd.md "$n")"
	done
	runs_on_ssd
}

runs_on_ssd() {
	eventually "the node runs" active show ActiveState
	expect "its data is only on the SSD" "$(left {/var/lib,/mnt/ssd}/edged/store)" /mnt/ssd/edged/store
	expect "and has the old record" "$(ctl consume ssd/before)" kept
}

# hide_ssd takes the label by which the SSD is found. The emulated board cannot plug a disk in while it runs.
hide_ssd() {
	systemctl stop edged
	umount /mnt/ssd
	e2label /dev/vdc >/var/lib/misc/ssd-label
	e2label /dev/vdc hidden
	sync
}

ssd_is_missing() {
	expect "the SSD is not mounted" "$(findmnt /mnt/ssd)" ""
	eventually "edgectl says so" "*/mnt/ssd*mount*" edgectl status
	expect "no new cluster is made" "$(left {/var/lib,/mnt/ssd}/edged/store)" ""
	expect "and no port is open" "$(ss -Hltn 'sport = 1883')" ""
}

ssd_appears() {
	e2label /dev/vdc "$(</var/lib/misc/ssd-label)"
	runs_on_ssd
}

purge_with_ssd() {
	remove_everything
	expect "the purge names the data that it keeps" "$(grep 'data stays' <<<"$said")" "*/mnt/ssd/edged*"
	succeeds "and keeps it" test -d /mnt/ssd/edged/store
}
