package database

import (
	"fmt"
	"strings"

	"waypoint/api/databasepb"
)

// noAddress is the address of a member whose name has not been resolved yet. The kernel refuses at once to open a TCP
// connection to a multicast address. Without any address, HAProxy would count the member as up when it gets one.
const noAddress = "224.0.0.1"

// ProxyConfig returns the configuration of the HAProxy that leads the apps of one machine to the primary.
//
//   - A member gets no connections before it has passed a check, if /tmp/haproxy.state has the text of ProxyState.
//   - It keeps a member's last address if its name vanishes, as in swarms after a machine was cut off.
//   - It cuts the connections to a member that is not the primary any more.
//   - Without a primary, new connections go to a port that refuses them, and are tried again for half a
//     minute. With no server at all, HAProxy would close them at once.
//   - Idle connections last: the timeouts are HAProxy's longest, and keepalives find dead peers.
//   - HAProxy 2.2, which images with Debian 11 get, accepts it.
func ProxyConfig(e Engine, db *databasepb.Database, hosts []string) string {
	return fmt.Sprintf(`global
  user nobody
  nbthread 1
  maxconn 4096
  server-state-file /tmp/haproxy.state

resolvers engine
  nameserver engine 127.0.0.11:53
  timeout resolve 2s
  hold nx 24d
  hold other 24d
  hold refused 24d
  hold timeout 24d

defaults
  mode tcp
  timeout connect 2s
  timeout check 3s
  timeout client 24d
  timeout server 24d
  option tcpka
  retries 30
  option redispatch 1
  load-server-state-from-file global
  default-server inter 1s rise 1 fall 2 on-marked-down shutdown-sessions resolvers engine resolve-prefer ipv4 init-addr %s

frontend apps
  bind :%d
  default_backend primary

%s  server none 127.0.0.1:1 backup
`, noAddress, e.Traits().Port, e.Proxy(db, hosts))
}

// ProxyState returns the server state file with which HAProxy starts. It says that all members are down. HAProxy
// otherwise assumes that they are up, and has a setting for that only since version 3.1.
func ProxyState(e Engine, hosts []string) string {
	var text strings.Builder
	text.WriteString("1\n") // This is the version of the format, whose fields "show servers state" documents.
	for i, host := range hosts {
		// After the address: stopped, not in maintenance, weight 1, and an enabled check that has failed.
		fmt.Fprintf(&text, "3 primary %d member-%[1]d %s 0 0 1 1 0 8 2 0 6 0 0 0 %s %d -\n",
			i+1, noAddress, host, e.Traits().Port)
	}
	return text.String()
}
