# Installs Waypoint on a machine of package machines, as "make install" does: install.sh CHECKOUT BIN DNS-SERVER.
# The machine first gets its own /etc, /usr/local and /var, which are in memory and end with it.
set -euo pipefail
checkout=$1 bin=$2 dns_server=$3
[[ $HOSTNAME == n[0-9] && -S /run/docker.sock && ! -e /run/units ]] # never outside of a new machine

for dir in etc usr/local; do
	mkdir -p /run/overlay/$dir/{upper,work}
	mount -t overlay overlay -o lowerdir=/$dir,upperdir=/run/overlay/$dir/upper,workdir=/run/overlay/$dir/work /$dir
done
mount -t tmpfs -o mode=755,size=4G tmpfs /var
mkdir /var/{lib,log} /run/units
mkdir -m 1777 /var/tmp
ln -s /run /var/run
rm -f /etc/resolv.conf
echo "nameserver $dns_server" >/etc/resolv.conf
echo 0 >/proc/sys/net/ipv4/ip_unprivileged_port_start # in place of the unit's CAP_NET_BIND_SERVICE

"$checkout/scripts/install" "$bin"
cp /usr/bin/systemctl /run/units/systemctl
install "$checkout/test/install/testdata/systemctl" /run/units/stand-in
