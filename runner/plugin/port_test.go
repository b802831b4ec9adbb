package plugin

import (
	"strings"
	"testing"
)

func TestPortsOfImages(t *testing.T) {
	for _, test := range []struct {
		env, exposed string
		port         int
		others       string
	}{
		{"", "", 3000, ""},
		{"NGINX_PORT=1", "80/tcp", 3000, "80"},
		{"", "53/udp 80 80/tcp", 3000, "80"},
		{"", "80/tcp 443/tcp", 3000, ""},
		{"", "3000/tcp", 3000, ""},
		{"PORT=8080", "8080/tcp", 8080, "3000"},
		{"PORT=8080", "80/tcp", 8080, "80,3000"},
		{"PORT=:http", "70000/tcp", 3000, ""},
	} {
		exposed := map[string]struct{}{}
		for item := range strings.FieldsSeq(test.exposed) {
			exposed[item] = struct{}{}
		}
		ports := PortsOf(strings.Fields(test.env), exposed)
		if port, others := ports.Port(), JoinPorts(ports.Others(ports.Port(), 0)); port != test.port || others != test.others {
			t.Errorf("%+v: PORT is %d, and others are %q", test, port, others)
		}
	}
}

func TestSecondaryPortDoesNotCount(t *testing.T) {
	for _, test := range []struct {
		exposed, serving int
		counts           bool
	}{
		{2368, 0, true}, {2368, 2368, true}, {80, 3000, true}, {9090, 9090, true},
		{2368, 3000, false}, {9229, 0, false}, {9090, 0, false},
	} {
		if others := (ImagePorts{Exposed: test.exposed}).Others(DefaultPort, test.serving); len(others) == 1 != test.counts {
			t.Errorf("%+v: other ports are %v", test, others)
		}
	}
}
