package projectfile_test

import (
	"fmt"
	"strings"
	"testing"

	"waypoint/runner/projectfile"
	"waypoint/test/must"
)

func portBlock(name string, lines ...string) string {
	return "port \"" + name + "\" {\n" + strings.Join(lines, "\n") + "\n}\n"
}

func TestWorkspacesReplacePorts(t *testing.T) {
	p, err := loadBackups(t, portBlock("dns", "target = 53")+portBlock("ssh", "target = 22")+portBlock("mail", "target = 25")+
		portBlock("game", "target = 53", `protocol = "udp"`)+"workspace \"default\" {\n"+
		portBlock("ssh", "target = 22", "published = 2222")+portBlock("mail", "target = 25", "enabled = false")+"}", projectfile.Options{})
	must.NoError(t, err)
	got := ""
	for _, port := range p.Apps[0].Ports {
		got += fmt.Sprintf("%s %s to %d, ", port.GetName(), port.Label(), port.GetTarget())
	}
	if want := "dns 53/tcp to 53, game 53/udp to 53, ssh 2222/tcp to 22, "; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestMistakesInPortBlocksAreNamed(t *testing.T) {
	const ssh = "target = 22"
	for want, body := range map[string]string{
		"from 1 to 65535":     portBlock("a", ssh, "published = 0"),
		"Invalid protocol":    portBlock("a", ssh, `protocol = "sctp"`),
		"Not for UDP":         portBlock("a", ssh, `protocol = "udp"`, `allow = ["10.0.0.0/8"]`),
		"Invalid networks":    portBlock("a", ssh, "allow = []"),
		"Duplicate port":      portBlock("a", ssh) + portBlock("a", "target = 23"),
		"both publish 22/tcp": portBlock("a", ssh) + portBlock("b", "target = 23", "published = 22"),
		"disable_entrypoint":  portBlock("a", ssh) + "disable_entrypoint = true",
	} {
		if _, err := loadBackups(t, body, projectfile.Options{}); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("want %q, got %v", want, err)
		}
	}
}
