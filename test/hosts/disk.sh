# The part of the script "lab" that deals with disks. A disk is a sparse file with ext4. It holds what the machine has
# changed in its image, which all machines share, and the data of Docker.
# shellcheck disable=SC2154 # the script "lab" sets the variables

# make_disk IMAGE NAME makes a new disk, and gives the laptop the machine's new host key.
make_disk() {
	local disk=$LAB/$2.disk size=20G address known=$LAB/home/.ssh/known_hosts
	[[ $1 == empty || $1 == ready ]] || fail "the images are empty and ready, not $1"
	address=$net.$(number "$2")
	rm -f "$disk" "$LAB/$2".key{,.pub}
	! is_capped || size=$(<"$LAB/caps/disk")
	truncate --size="$size" "$disk"
	mkfs.ext4 -q -m 0 -E nodiscard,lazy_itable_init=1,lazy_journal_init=1 -J size=32 "$disk"
	layers_of "$1" >"$LAB/$2.image"
	ssh-keygen -q -t ed25519 -N '' -f "$LAB/$2.key"
	touch "$known"
	sed --in-place "/^$address /d" "$known"
	echo "$address $(<"$LAB/$2.key.pub")" >>"$known"
	unshare --mount "$here/lab" fill_disk "$2"
}

# layers_of IMAGE prints the folders of an image, the uppermost first. Docker 29 finds the images of an older version, and
# so keeps them in overlay2, as after an upgrade.
layers_of() {
	case ${WAYPOINT_TEST_LAB_DOCKER:-}-$1 in
	-* | 29-empty) echo "$cache/hosts/$1" ;;
	29-ready)
		[[ -e $cache/docker-29.made ]] || fail 'there is no Docker 29 yet: run test/current/setup-docker 29'
		echo "$cache/docker-29:$cache/hosts/$1"
		;;
	*) fail "WAYPOINT_TEST_LAB_DOCKER can only be 29, not $WAYPOINT_TEST_LAB_DOCKER" ;;
	esac
}

# mount_disk NAME puts the files of a machine at mnt/root. It needs a namespace of mounts, whose end undoes that.
mount_disk() {
	local disk=$LAB/mnt options
	mount -o loop,noinit_itable,noatime "$LAB/$1.disk" "$disk"
	mkdir -p "$disk"/{root,upper,work,docker}
	options=lowerdir=$(<"$LAB/$1.image"),upperdir=$disk/upper,workdir=$disk/work,redirect_dir=on
	mount -t overlay -o "$options" overlay "$disk/root"
	mkdir -p "$disk"/root/{var/lib/docker,srv/{packages,layers}}
	mount --bind "$disk/docker" "$disk/root/var/lib/docker" # Docker cannot keep its layers in an overlay
}

# fill_disk NAME does what a provider does before a machine's first boot.
fill_disk() {
	local root=$LAB/mnt/root home
	mount_disk "$1"
	cp --archive "$cache/hosts/docker/data/." "$root/var/lib/docker"
	echo "$1" >"$root/etc/hostname"
	printf '%s\n' '127.0.0.1 localhost' "127.0.1.1 $1" >"$root/etc/hosts"
	echo "nameserver $net.254" >"$root/etc/resolv.conf"
	tr --delete - </proc/sys/kernel/random/uuid >"$root/etc/machine-id"
	cp "$LAB/$1.key" "$root/etc/ssh/ssh_host_ed25519_key"
	# With cgroup 2, this driver is Docker's default.
	! is_hybrid || echo 'DOCKER_OPTS=--exec-opt native.cgroupdriver=systemd' >>"$root/etc/default/docker"
	for home in "$root"/{root,home/ubuntu,home/guest}; do
		install -D --mode=644 "$LAB/home/.ssh/id_ed25519.pub" "$home/.ssh/authorized_keys"
		chown --recursive --reference="$home" "$home/.ssh"
	done
}

# loop_of NAME prints the device of a machine's disk, if that is mounted.
loop_of() { losetup --noheadings --output=NAME --associated="$LAB/$1.disk"; }

# disk_is_free NAME succeeds once nothing holds a machine's disk. Then the loop device of its store of volumes is gone
# too, and the kernel has forgotten that btrfs, which it could not mount a second time.
disk_is_free() { [[ -z $(loop_of "$1") ]]; }

# cut_disk NAME keeps a disk from taking any more writes, including those that wait in the cache. This also holds
# for a store of volumes, which is a file on that disk.
cut_disk() { stopped "$1/os" || unshare --mount "$here/lab" shut_down_disk "$1"; }

shut_down_disk() {
	local loop
	loop=$(loop_of "$1")
	[[ -n $loop ]] || return 0
	mount "$loop" "$LAB/mnt"
	# This is EXT4_IOC_SHUTDOWN without a flush. It must never reach a file system of the real machine.
	# shellcheck disable=SC2016 # they are Perl's variables
	perl -e 'open(my $dir, "<", $ARGV[0]) or die "open: $!";
		-b $ARGV[1] && (stat $dir)[0] == (stat $ARGV[1])[6] or die "$ARGV[0] is not on $ARGV[1]";
		ioctl($dir, 0x8004587D, my $flags = pack("I", 2)) or die "shut down $ARGV[1]: $!"' "$LAB/mnt" "$loop"
}
