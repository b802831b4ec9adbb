# Takes Waypoint off a machine whose containers are gone. $1 is "true" if its data is deleted too.
delete=$1
. ./lib/objects.sh
. ./disarm-guard.sh
. ./stop-services.sh
store=/var/lib/waypoint-volumes
if mountpoint -q $store/store; then umount $store/store; fi
rmdir $store/store 2>/dev/null || true

if command -v ufw >/dev/null; then
	ufw show added | sed -n "s/^ufw \(.*\) comment 'Waypoint'\$/\1/p" | while read -r rule; do
		# shellcheck disable=SC2086 # The rule is several words.
		ufw delete $rule >/dev/null </dev/null
	done
fi
if firewall-cmd --state >/dev/null 2>&1; then
	firewall-cmd --permanent --zone=trusted --remove-interface=waypoint0 >/dev/null 2>&1 || true
fi
while iptables -w -D INPUT -i waypoint0 -j ACCEPT 2>/dev/null; do :; done
for rules in /etc/iptables/rules.v4 /etc/sysconfig/iptables; do
	if grep -qs waypoint0 $rules; then sed -i --follow-symlinks '/^-A INPUT -i waypoint0 -j ACCEPT$/d' $rules; fi
done

# These have no data of users.
if command -v docker >/dev/null; then
	docker volume rm --force waypoint-servers waypoint-sockets waypoint-backup-cache >/dev/null 2>&1 || true
fi

data="/etc/waypoint /var/lib/waypoint /var/lib/waypoint-archives /var/lib/waypoint-runner $store"
if $delete; then
	if command -v docker >/dev/null; then
		ours volume ls | xargs -r docker volume rm >/dev/null
	fi
	# shellcheck disable=SC2086 # The paths have no spaces.
	rm -rf --one-file-system $data
fi
# A later user with the same number must not own the keys.
for path in $data; do
	for user in waypoint waypoint-runner; do
		if [ -e "$path" ] && id $user >/dev/null 2>&1; then
			find "$path" -xdev \( -user $user -o -group $user \) -exec chown -h root:root {} +
		fi
	done
done
for user in waypoint waypoint-runner; do
	if id $user >/dev/null 2>&1; then userdel $user; fi
	if getent group $user >/dev/null; then groupdel $user; fi
done
rm -rf /var/lib/waypoint-sockets /var/lib/waypoint-previous /var/lib/waypoint-restore /var/lib/waypoint-mesh-move \
	/var/lib/waypoint-recovery* /run/waypoint-packages /run/systemd/system/waypoint-*.service.d

# The package's own purge would delete the configuration.
if [ -e /var/lib/dpkg/info/waypoint.list ]; then dpkg --remove waypoint >/dev/null; fi
share=/usr/local/share
rm -rf $share/doc/waypoint
rm -f /usr/local/lib/systemd/system/waypoint-*.service /usr/local/lib/sysusers.d/waypoint.conf \
	$share/man/man1/waypoint.1 $share/man/man1/waypoint-*.1 $share/bash-completion/completions/waypoint \
	$share/fish/vendor_completions.d/waypoint.fish $share/zsh/site-functions/_waypoint \
	/usr/local/bin/waypoint-entrypoint* /usr/local/bin/waypoint-member* /usr/local/bin/waypoint
systemctl daemon-reload
