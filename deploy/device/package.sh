# The life of the package: the first guide, an upgrade, the backup timer, a removal and a purge.
# shellcheck shell=bash disable=SC2154 # the file checks sets the variables

# first_guide types the commands of docs/start.md. Its first block builds the package on another machine.
first_guide() {
	cp /kit/edged_*.deb /home/pi/edged.deb
	# The commands must leave an older package in the same folder alone.
	cp /kit/old.deb /home/pi/edged_0.9.0_arm64.deb
	expect "the page has the blocks that this check knows" "$(grep -c '^```' /kit/start.md)" 10
	local phone=(from eth0 curl -sS --resolve pi1.local:7480:192.168.1.1) password
	type_in < <(block start.md 2; block start.md 3)
	expect "a phone is refused, with the remedy" "$("${phone[@]}" http://pi1.local:7480/)" "*sudo edgectl user add*"
	# Without a terminal nobody is asked, so the owner's password is the y that type_in answers.
	type_in < <(block start.md 4 | sed '1s/$/ --yes --password-file -/')
	password=${said##*password: }
	type_in < <(block start.md 5 | sed "s/PASSWORD/$password/")
	expect "the readings are stored" "$(ctl consume home/hall/temperature | xargs)" "20.5 21 22.5"
	expect "the new package is installed" "$(dpkg-query -W -f '${Version}' edged)" "$(dpkg-deb -f /kit/new.deb Version)"
	type_in <<<"sudo edgectl devices"
	expect "the device is listed" "$said" "*home/hall*"
	phone+=(-u ann:y)
	expect "a phone gets the page" "$("${phone[@]}" -o /dev/null -w '%{http_code}' http://pi1.local:7480/)" 200
	expect "and the chart" "$("${phone[@]}" 'http://pi1.local:7480/topics/mqtt/series?key=home/hall/temperature&from=-1h')" \
		"*22.5*"
	as_pi "sudo edgectl doctor"
	rm /home/pi/edged*.deb
	remove_everything
}

upgrade() {
	local before pid http_before
	succeeds "the last release is installed" dpkg -i /kit/old.deb /srv/debs/*.deb
	edged version
	set_setting 'zone = "shed"'
	before=$(sha256sum <"$settings")
	systemctl enable --now edged
	succeeds "it stores a record" store_record
	pid=$(show MainPID)
	http_before=$(ss -Hltn 'sport = 7480')

	if ! edged --help-all | grep -q -e --open-to; then
		said=$(unattended install /kit/new.deb 2>&1)
		expect "an open node is not replaced" "$? $(show MainPID) $said" "100 $pid *EDGED_OPEN_TO=lan*"
		# apt runs dpkg in a terminal of its own, whose lines end with a carriage return.
		type_in < <(tr -d '\r' <<<"$said" | sed -n 's/^  \(.*sudo .*\)/\1/p')
	fi
	succeeds "an unattended upgrade" unattended install /kit/new.deb
	edged version
	expect "asks nothing" "$(grep -c 'Configuration file' <<<"$said")" 0
	expect "keeps the settings" "$(sha256sum <"$settings") $(ls /etc/edged)" "$before edged.toml"
	expect "ends the old process and starts another" "$(show ActiveState) $(($(show MainPID) != pid))" "active 1"
	expect "which has the record" "$(ctl consume kept)" kept
	expect "opens no port" "$(ss -Hltn 'sport = 7480')" "$http_before"
	expect "leaves the backup timer off" "$(systemctl is-enabled edged-backup.timer)" disabled

	succeeds "an unattended downgrade" unattended install --allow-downgrades /kit/old.deb
	expect "keeps the settings" "$(sha256sum <"$settings")" "$before"
	expect "and the record" "$(ctl consume kept)" kept
	rm -rf /etc/systemd/system/edged.service.d
	remove_everything
}

store_record() { ctl topic create kept && echo kept | ctl produce kept; }

backup() {
	expect "the timer is off" "$(systemctl is-enabled edged-backup.timer)" disabled
	mkdir -p /mnt/usb
	systemctl start edged-backup 2>/dev/null
	expect "without the stick a run fails, and writes nothing" "$? $(ls /mnt/usb)" "1 "
	mount -t tmpfs stick /mnt/usb
	publish backup/first 1
	type_in < <(sed '/^## 2/q' /kit/backup.md | prompted)
	expect "the timer waits" "$(systemctl list-timers --no-legend edged-backup.timer)" "*03:30:00*"
	ctl topic create nightly
	succeeds "the timer's service runs" systemctl start edged-backup
	expect "and adds what is new" "$(ctl put-back /mnt/usb/edged)" "*nightly*"
	succeeds "the backup is intact" ctl backup --verify /mnt/usb/edged
	umount /mnt/usb
}

package() {
	local pid
	publish package/kept kept
	pid=$(show MainPID)
	set_setting 'nonsense = 1'
	succeeds "settings that are refused do not fail an upgrade" dpkg -i /kit/new.deb
	expect "it names the fault" "$said" '*unknown setting "nonsense"*'
	expect "and the old process goes on" "$(show MainPID)" "$pid"
	unset_setting nonsense

	systemctl enable --now edged-backup.timer
	succeeds "a removal" dpkg -r edged
	expect "stops the node and the timer" "$(systemctl is-active edged edged-backup.timer | xargs)" "inactive inactive"
	expect "keeps settings and data" "$(left /usr/bin/edged "$settings" /var/lib/edged/store | xargs)" \
		"$settings /var/lib/edged/store"
	succeeds "the package comes back" dpkg -i /kit/new.deb
	expect "what is enabled runs" "$(systemctl is-active edged edged-backup.timer | xargs)" "active active"
	expect "and the record is there" "$(ctl consume package/kept)" kept

	systemctl disable --now edged edged-backup.timer
	succeeds "an upgrade of a node that is not enabled" dpkg -i /kit/new.deb
	expect "starts nothing" "$(systemctl is-active edged edged-backup.timer | xargs)" "inactive inactive"
	systemctl enable --now edged
}

purge() {
	mkdir -p /etc/mosquitto
	printf 'listener 1885\nallow_anonymous true\n' >/etc/mosquitto/mosquitto.conf
	succeeds "mosquitto is imported" ctl import mosquitto --yes
	expect "the import has a journal" "$(ls /etc/edged)" "*edged.toml.imported*"
	systemctl enable --now edged-backup.timer
	succeeds "a purge" unattended purge edged
	expect "leaves nothing" "$(find /etc /var /usr/{bin,lib/systemd,share/edged} -name '*edged*' 2>/dev/null)" ""
	succeeds "but the user" getent passwd edged

	succeeds "a fresh installation" dpkg -i /kit/new.deb
	expect "says that the node does not run" "$said" "*does not run yet*"
	expect "and does not start it" "$(show UnitFileState) $(show ActiveState)" "disabled inactive"
	remove_everything

	# An image is made in a tree in which no systemd runs. Its data may have a partition of its own.
	mkdir -p /etc/edged /var/lib/edged
	echo 'bootstrap-expect = 3' >"$settings"
	succeeds "an installation with settings and without a running systemd" \
		unshare --mount sh -c 'mount -t tmpfs none /run/systemd && dpkg -i /kit/new.deb'
	expect "keeps them, and enables the node" "$(cat "$settings") $(systemctl is-enabled edged)" \
		"bootstrap-expect = 3 enabled"
	mount -t tmpfs data /var/lib/edged
	touch /var/lib/edged/data
	remove_everything
	expect "a mount point is emptied" "$(ls -A /var/lib/edged)" ""
	umount /var/lib/edged && rmdir /var/lib/edged
}
