//go:build hosts

package hosts

import (
	"encoding/base64"
	"fmt"
	"net/url"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/encoding/protowire"
)

// TestAnEngineWithoutATunnelAddressIsRestarted cannot cause Docker's race. It puts the record that the race leaves into
// the engine, through the engine's diagnostic server.
func TestAnEngineWithoutATunnelAddressIsRestarted(t *testing.T) {
	l := Start(t, Ready)
	l.Init()
	s := deployVersionedGuestbook(l)
	victim := l.Machine(l.machineWith("db", "primary"))
	verify := visitAll(l, s.site)

	const findMember = "docker ps --quiet --filter=label=waypoint.member --filter=name=-db-[123]"
	member := strings.TrimSpace(victim.Run(findMember))
	ofEndpoint := func(format string) string {
		const inspect = `docker inspect --format='{{with index .NetworkSettings.Networks %q}}%s{{end}}' %s`
		return strings.TrimSpace(victim.Run(fmt.Sprintf(inspect, "waypoint-"+s.project+"-default-swarm", format, member)))
	}
	var record []byte // a PeerRecord of libnetwork, without its third field
	for i, field := range []string{"{{.IPAddress}}/{{.IPPrefixLen}}", "{{.MacAddress}}"} {
		record = protowire.AppendTag(record, protowire.Number(i+1), protowire.BytesType)
		record = protowire.AppendString(record, ofEndpoint(field))
	}
	query := url.Values{
		"tname": {"overlay_peer_table"},
		"nid":   {ofEndpoint("{{.NetworkID}}")},
		"key":   {ofEndpoint("{{.EndpointID}}")},
		"value": {base64.StdEncoding.EncodeToString(record)},
	}
	victim.Run(`sed -i '0,/{/s//{"network-diagnostic-port":2000,/' /etc/docker/daemon.json && systemctl reload docker`)
	l.Until(time.Minute, func() error {
		_, err := victim.Try(`bash -c 'exec 3<>/dev/tcp/127.0.0.1/2000 && ` +
			`echo -e "GET /updateentry?` + query.Encode() + ` HTTP/1.0\r\n\r" >&3 && grep ^OK <&3'`)
		return err
	})
	// As after a boot, the service must not have seen the network before.
	victim.Run("systemctl restart waypoint-machine")

	l.Until(recovery, func() error {
		_, err := victim.Try(findMember + " | grep -v " + member)
		return err
	})
	l.awaitCluster("a", "b", "c")
	l.awaitMembers("db", "3 of 3 members")
	verify()
	var logs string
	for _, name := range []string{"a", "b", "c"} {
		logs += l.Machine(name).Run("journalctl -u docker -u waypoint-machine | grep -E 'VTEP|restarting Docker' || true")
	}
	if !strings.Contains(logs, "Invalid VTEP") || strings.Count(logs, "restarting Docker") != 1 {
		t.Errorf("want Docker's complaint and one restart in the logs:\n%s", logs)
	}
}
