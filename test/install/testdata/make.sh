# "make install" with the programs of the directory $1.
make=(make -sC "$checkout" BIN="$1")

# A packager's installation changes nothing outside of DESTDIR, and names the final paths.
"${make[@]}" install DESTDIR="$HOME/the stage" PREFIX=/opt/wp
grep -x 'ExecStart=/opt/wp/bin/waypoint server run -config=/opt/wp/etc/waypoint/server.hcl' "the stage/opt/wp/lib/systemd/system/waypoint-server.service"
grep -x 'EnvironmentFile=/opt/wp/etc/waypoint/machine.env' "the stage/opt/wp/lib/systemd/system/waypoint-machine.service"
grep -x 'ExecStop=/opt/wp/bin/waypoint machine agent -shutdown' "the stage/opt/wp/lib/systemd/system/waypoint-shutdown.service"
refute id waypoint
refute test -e /etc/waypoint -o -e /opt/wp
"${make[@]}" uninstall DESTDIR="$HOME/the stage" PREFIX=/opt/wp
[[ $(find "the stage" -type f -printf '%f\n' | sort | xargs) == 'runner.hcl server.hcl' ]]

"${make[@]}" install
main_job
"${make[@]}" install # while the programs run
grep -x 'bootstrap = true' /etc/waypoint/server.hcl

# Commands that root runs in the data directory of the service leave a node that the service can start.
data=/var/lib/waypoint
starts_again() {
	[[ -z $(find $data ! -user waypoint) ]]
	systemctl start waypoint-server
	waypoint project list | grep hello
	systemctl stop waypoint-server
}
waypoint operator snapshot save waypoint.snapshot
waypoint operator keyring export -data-dir=$data root.keyring
systemctl stop waypoint-runner waypoint-server
waypoint server migrate-log -data-dir=$data -to=bolt
starts_again
waypoint server recover -data-dir=$data -yes
starts_again
find $data -mindepth 1 -delete
waypoint server run -config=/etc/waypoint/server.hcl -restore=waypoint.snapshot -keyring=root.keyring -url-addr=127.0.0.1:443 >restore.log 2>&1 &
until grep -q 'Press Ctrl-C' restore.log; do kill -0 $! && sleep 0.05; done
kill $! && wait $!
echo 'url_addr = "off"' >>/etc/waypoint/server.hcl # the stand-in for systemd grants no port below 1024
starts_again

# A file that the service may not read is not damaged, wherever it is, and the remedy works.
for file in $data/{lock,node.json,root.keyring,addresses.json,raft/raft.db,raft/wal/*,raft/snapshots/*}; do
	chmod -R go= "$file"
	chown -R root: "$file"
	(cd / && refute setpriv --reuid=waypoint --regid=waypoint --init-groups timeout 60 waypoint server run -data-dir=$data) 2>&1 | grep '^Error' >refusal
	[[ $(grep -o 'permission denied' refusal | wc -l) -eq 1 ]]
	refute grep -E 'damaged|empty' refusal
	# shellcheck disable=SC2091 # it runs the command that the message suggests
	$(grep -o 'chown -R .*' refusal)
done
starts_again
refute setpriv --reuid=nobody --regid=nogroup --clear-groups waypoint operator keyring list -data-dir=$data 2>refusal
grep 'permission denied; nothing is lost: run this command with sudo' refusal
