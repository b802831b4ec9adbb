package cluster

import (
	"net"
	"strings"
	"testing"
)

func TestTheAdvertisedAddressIsOfNoContainerBridge(t *testing.T) {
	for devices, want := range map[string]string{
		"lo=127.0.0.1 docker0=172.17.0.1 eth0=10.0.0.1 eth1=10.1.0.1":           "10.0.0.1",
		"br-0123456789ab=172.18.0.1 docker_gwbridge=172.19.0.1 br-lan=10.0.0.1": "10.0.0.1",
		"docker0=172.17.0.1 eth0=fe80::1 eth0=2001:db8::1":                      "2001:db8::1",
		"eth0=2001:db8::1 eth0=10.0.0.1":                                        "10.0.0.1",
		"lo=127.0.0.1 docker0=172.17.0.1":                                       "172.17.0.1",
		"lo=127.0.0.1":                                                          "127.0.0.1",
	} {
		var all []ownAddress
		for field := range strings.FieldsSeq(devices) {
			device, ip, _ := strings.Cut(field, "=")
			all = append(all, ownAddress{device, net.ParseIP(ip)})
		}
		if got := bestIP(all).String(); got != want {
			t.Errorf("with %s, the address is %s, want %s", devices, got, want)
		}
	}
}
