# TestMove_leavesAServiceThatStarts runs this script as root, in a mount and a network namespace of its own.
set -eu
card=/var/lib/edged
settings=/etc/edged/edged.toml
drop_in=/etc/systemd/system/edged.service.d/data-dir.conf
node=
trap '[ -z "$node" ] || kill -9 "$node"; umount -q /mnt/ntfs /mnt/roots || true' EXIT

fail() { echo "FAILED: $*"; exit 1; }
skip() { echo "SKIP: $*"; exit 0; }

# disk FORMAT SIZE DIR [OPTION] mounts a new disk.
disk() {
	local image
	image=$(mktemp -p "$WORK")
	truncate -s "$2" "$image"
	mkdir -p "$3"
	case $1 in
	ext4) mkfs.ext4 -q "$image" && mount -o loop "$image" "$3" ;;
	ntfs) mkfs.ntfs -F -Q -q "$image" 2>/dev/null && mount -t ntfs-3g -o "loop${4:+,$4}" "$image" "$3" ;;
	esac
}

start() {
	chown edged:edged $card
	: >"$WORK/log"
	STATE_DIRECTORY=$card setpriv --reuid edged --regid edged --clear-groups \
		/run/program/edged --config $settings >"$WORK/log" 2>&1 &
	node=$!
	until timeout 5 mosquitto_pub -q 1 -t home/t -m "$1" "${@:2}" 2>/dev/null; do
		kill -0 "$node" || fail "the node does not start: $(cat "$WORK/log")"
		sleep 0.1
	done
}

stop() {
	kill "$node"
	wait "$node"
	node=
}

# runs checks that the service starts with the value that it got first.
runs() {
	start again
	[ "$(timeout 20 mosquitto_sub -t home/t -C 1)" = kept ] || fail "the retained value is gone"
	stop
}

snapshot() { find $card/ /etc/edged /etc/systemd/system -type f -exec cksum {} + | sort; find /mnt /media | sort; }

# refuses DIR WORDS checks that the move names the cause, and changes nothing.
refuses() {
	local before
	before=$(snapshot)
	! said=$(edged move "$1" 2>&1) || fail "the move to $1 was not refused"
	[[ $said == *$2* ]] || fail "the refusal of $1 lacks '$2': $said"
	[ "$(snapshot)" = "$before" ] || fail "the refusal of $1 has changed files"
	echo "${said##*$'\n'}"
}

moves() { said=$(edged move "$1" 2>&1) || fail "the move to $1: $said"; }

for tool in mkfs.ext4 mkfs.ntfs ntfs-3g mosquitto_pub mosquitto_sub setpriv ip; do
	command -v $tool >/dev/null || skip "$tool is missing"
done
mkdir "$WORK"/{upper,work}
mount -t overlay etc -o "lowerdir=/etc,upperdir=$WORK/upper,workdir=$WORK/work" /etc || skip "no overlay"
mount -t tmpfs run /run
install -D "$(command -v edged)" /run/program/edged
PATH=/run/program:$PATH
for dir in /mnt /media /home; do mount -t tmpfs -o mode=755 none $dir; done
disk ext4 400M /var/lib || skip "no loop device"
disk ntfs 200M /mnt/ntfs || skip "no FUSE"
for dir in /mnt/ssd /mnt/second /mnt/locked /media/pi/ssd /home/pi/ssd '/mnt/my "9%" ssd'; do
	disk ext4 400M "$dir"
done
disk ntfs 200M /mnt/roots umask=022
disk ext4 16M /mnt/small
mount -o remount,ro /mnt/locked
chmod 750 /media/pi
ln -s /home/pi/ssd /mnt/to-home
ln -s /mnt/second /home/pi/to-second
ln -s '/mnt/my "9%" ssd' /mnt/to-odd
ln -s /mnt/gone /mnt/dangling
ip link set lo up
sed -i '/^edged:/d' /etc/passwd /etc/group
echo 'edged:x:987:987::/:/bin/false' >>/etc/passwd
echo 'edged:x:987:' >>/etc/group
rm -rf /etc/edged "${drop_in%/*}"
mkdir -p /etc/edged /etc/systemd/system
echo 'advertise = "127.0.0.1"' >$settings
install -d -m 750 -o edged -g edged $card $card-disk
start kept -r
stop

echo "== A target that the service cannot use is refused."
refuses /mnt/ntfs/edged "no owners and modes*ext4"
refuses /mnt/roots/edged "no owners and modes*cannot write"
refuses /mnt/locked/edged "read-only"
refuses /mnt/edged "tmpfs"
refuses /mnt/small/edged "the data needs"
refuses /home/pi/ssd/edged "hides /home"
refuses /mnt/to-home/edged "hides /home"
refuses /media/pi/ssd/edged "cannot enter /media/pi;"
refuses '/mnt/my "9%" ssd/edged' "only letters"
refuses /mnt/dangling/edged "is a link to /mnt/gone"
refuses /mnt/ssd/missing/edged "/mnt/ssd/missing does not exist"
refuses "/mnt/ssd/$(printf %0100d 0)" "too long"
cp $settings "$WORK/settings"
touch $card/users
echo "mqtt-users = \"$card/users\"" >>$settings
refuses /mnt/ssd/edged "names $card/users"
cp "$WORK/settings" $settings
rm $card/users

echo "== The data goes from disk to disk, also by links."
moves /mnt/ssd/edged
[ -z "$(ls $card)" ] || fail "the card is not empty"
runs
moves /mnt/to-odd/edged
grep -qxF 'Wants=mnt-my\x20\x229\x25\x22\x20ssd.mount' $drop_in || fail "$(cat $drop_in)"
runs
moves /home/pi/to-second/edged
[ "$(grep -E '^(Wants|ReadWritePaths)' $drop_in | xargs)" = \
	"Wants=mnt-second.mount ReadWritePaths=-/mnt/second/edged" ] || fail "$(cat $drop_in)"
runs

echo "== The way back needs the disk and room."
mount -t tmpfs none /mnt/second
refuses $card "mount the disk"
umount /mnt/second
fallocate -l "$(($(df --output=avail -B 1 /var/lib | tail -n 1) - 4000000))" /var/lib/filler
refuses $card "the data needs"
rm /var/lib/filler

echo "== A new card's readings are named, although the saved settings came back first."
cp $settings "$WORK/saved"
cp "$WORK/settings" $settings
rm -r $card/.data-dir $drop_in
start meanwhile
cp "$WORK/saved" $settings
! edged move /mnt/second/edged 2>/dev/null || fail "the move has overlooked the node that runs on the card"
stop
echo "{\"time\":\"$(date -u +%FT%TZ)\"}" >/mnt/second/edged/backup.json
moves /mnt/second/edged
[[ $said == *"put-back $card\`"* && $said == *"enable --now edged-backup.timer"* ]] || fail "$said"
setpriv --reuid edged --regid edged --clear-groups cat $card/set-aside.json /mnt/second/edged/.left-behind.json ||
	fail "the service cannot read what the move has noted"
runs

echo "== The way back leads from a disk without modes, and ends the wait."
cp -r /mnt/second/edged /mnt/ntfs/edged
moves /mnt/ntfs/edged
[[ $said == *"warning: "*"no owners and modes"* && -d /mnt/second/edged/store ]] || fail "$said"
runs
moves $card
[[ $said == *"put-back $card/before-move-1\`"* && ! -e $drop_in ]] || fail "$said"
[ -z "$(find $card ! -user edged -o -perm /027 -o -path "$card/store/*" -type f -perm /077)" ] || fail "$(ls -lR $card)"
umount /mnt/ntfs
runs

echo "== The way back leads from a disk that has turned read-only."
moves /mnt/ssd/edged
mount -o remount,ro /mnt/ssd
moves $card
[[ $said == *"an old copy of the data stays in /mnt/ssd/edged"* ]] || fail "$said"
runs

echo "== The service waits for a disk to which its state directory is a link."
mv $card /mnt/second/linked
ln -s /mnt/second/linked $card
moves /mnt/second/linked
grep -qx Wants=mnt-second.mount $drop_in || fail "the service does not wait for the disk"
runs
