# What deploy/systemd/README.md says of the unit: ready, reload, watchdog, a clock that jumps, stop and exit code 78.
# shellcheck shell=bash disable=SC2154 # the file checks sets the variables

service() {
	systemctl --version | head -n 1
	starts
	reloads
	has_watchdog
	survives_clock_jumps
	stops
}

starts() {
	systemctl stop edged
	succeeds "start waits for READY" systemctl start edged
	succeeds "and the first publish is accepted" publish service/first 1
	expect "type and state" "$(show Type) $(show ActiveState)" "notify active"
	echo "status text: $(show StatusText)"
	expect "runs as" "$(stat -c %U "/proc/$(show MainPID)")" edged
	expect "state directory" "$(stat -c '%U %a' /var/lib/edged)" "edged 750"
}

reloads() {
	local before
	before=$(log_lines 'the settings were read again')
	succeeds "reload" systemctl reload edged
	expect "reaches the node" "$(log_lines 'the settings were read again')" $((before + 1))
	refuses_reload 'nonsense = 1' 'unknown setting'
	refuses_reload 'zone = "shed"' 'zone .*takes effect with a restart'
	refuses_reload 'data-dir = "/var/lib/other"' 'data-dir .*takes effect with a restart'
	install -m 600 /dev/null /etc/edged/passwd # only root can read it
	refuses_reload 'mqtt-users = "/etc/edged/passwd"' 'mqtt-users .*permission denied'
	rm /etc/edged/passwd
	succeeds "edged reload finds the service" edged reload
	mv /var/lib/edged/edged.sock /var/lib/edged/.sock # like a release without it
	refuses_reload '# a process that cannot confirm' 'It got SIGHUP'
	mv /var/lib/edged/.sock /var/lib/edged/edged.sock
}

# refuses_reload LINE REASON
refuses_reload() {
	local pid
	pid=$(show MainPID)
	set_setting "$1"
	systemctl reload edged 2>/dev/null
	expect "reload with $1 fails, and the node goes on" "$? $(show ActiveState) $(show MainPID)" "1 active $pid"
	journalctl --sync
	expect "and the status says why" "$(systemctl status -l edged | grep -c "edged: .*$2")" '[1-9]*'
	sed -i 1d "$settings"
}

# has_watchdog shortens the watchdog's minute. It stays so for the jumps of the clock.
has_watchdog() {
	mkdir -p /run/systemd/system/edged.service.d
	printf '[Service]\nWatchdogSec=15s\n' >/run/systemd/system/edged.service.d/quick.conf
	systemctl daemon-reload
	systemctl restart edged
	kill -STOP "$(show MainPID)"
	systemctl reload edged 2>/dev/null
	expect "reload of a frozen node fails" $? 1
	eventually "a node that stands still is restarted" 1 show NRestarts
	eventually "and runs again" active show ActiveState
	expect "by the watchdog" "$(log_lines 'watchdog timeout')" '[1-9]*'
	expect "the clock can be asked" "$(log_lines 'operation not permitted')" 0
}

# survives_clock_jumps vouches for the clock, because a clock that is not believed deletes nothing anyway.
survives_clock_jumps() {
	local pid
	pid=$(show MainPID)
	set_setting 'clock-trust = "always"'
	systemctl reload edged
	ctl topic create jumps --config retention.ms=3600000
	seq 100 | ctl produce jumps
	jump_clock '10 years' forwards
	jump_clock '10 years ago' back
	expect "a node that works is left alone" "$(show MainPID)" "$pid"
	unset_setting clock-trust
	rm -r /run/systemd/system/edged.service.d
	systemctl daemon-reload
}

# jump_clock BY DIRECTION. Ten years are 87648 or 87672 hours.
jump_clock() {
	date -s "$1" >/dev/null
	sleep 12 # the node looks at the clock and at retention every 5 s
	expect "clock $2: it is noted" "$(ctl events | grep -c " clock .*stepped $2 by 876")" 1
	expect "clock $2: the records are there" "$(ctl consume jumps | wc -l)" 100
}

stops() {
	local began
	began=$(since_boot)
	systemctl stop edged
	expect "stop within 15 s" "$(show Result) $(($(since_boot) - began < 15))" "success 1"
	set_setting 'nonsense = 1'
	systemctl start edged 2>/dev/null
	sleep 5 # longer than systemd waits before a restart
	expect "wrong settings" "$(show ExecMainStatus) $(show ActiveState) $(show SubState)" "78 failed failed"
	unset_setting nonsense
	systemctl start edged
}

# cluster upgrades a node that leads partitions, while a client produces. The other two nodes run on the same board.
cluster() {
	local i producer
	systemctl stop edged
	mkdir /var/lib/alone
	mv /var/lib/edged* /var/lib/alone/
	cp "$settings" /run/alone.toml
	printf '%s\n' 'advertise = "127.0.0.1"' 'bootstrap-expect = 3' 'join = ["127.0.0.1:7946", "127.0.0.1:7947"]' >"$settings"
	for i in 1 2; do
		systemd-run -q --unit "other$i" edged --data-dir "/var/tmp/other$i" --advertise 127.0.0.1 --mqtt-addr off \
			--native-addr ":740$i" --gossip-addr ":$((7946 + i))" --kafka-addr ":$((9092 + i))" \
			--http-addr "127.0.0.1:748$i" --bootstrap-expect 3 --join 127.0.0.1:7946 --join 127.0.0.1:7947
	done
	systemctl start edged
	succeeds "three nodes make a topic" ctl topic create many --partitions 12 --replication 3
	eventually "the package's node leads partitions" '[4-9]' sh -c "edgectl node describe | grep -c ' leader '"

	# Four emulated programs share one processor, so a time says more about the emulator than about edged. The step
	# only prints what a produce takes without an upgrade. TestFailover bounds the pause of a stop, on a real processor.
	echo "without an upgrade: $(ctl --json bench produce many --records 50 --rate 5)"
	ctl topic create during --partitions 12 --replication 3 >/dev/null
	dpkg --unpack /kit/new.deb >/dev/null
	touch /run/producing
	for ((i = 1; ; i++)); do
		echo "$i"
		[ -e /run/producing ] || break
		sleep 0.5
	done | tee /run/sent | ctl produce during &
	producer=$!
	sleep 5
	succeeds "an upgrade in a cluster" dpkg --configure edged
	expect "the node is back while the client still produces" "$(show ActiveState) $(jobs -r | grep -c 'produce during')" "active 1"
	sleep 5
	rm /run/producing
	wait "$producer"
	expect "no produce fails" "$?" 0
	expect "each of $(wc -l </run/sent) records is there once" "$(ctl consume during | sort -n | cmp - /run/sent && echo yes)" yes
	expect "all leadership was handed over" "$(log_lines 'not all leadership')" 0

	systemctl stop edged other1 other2
	rm -r /var/lib/edged* /var/tmp/other[12]
	mv /var/lib/alone/* /var/lib/
	rmdir /var/lib/alone
	cp /run/alone.toml "$settings"
	systemctl start edged
}
