//go:build hosts

package hosts

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"waypoint/test/harness"
	"waypoint/test/must"
	"waypoint/version"
)

// TestRareOperations takes steps of docs/operations that no single command takes. A site with copies must work after
// each, and have all of its writes.
func TestRareOperations(t *testing.T) {
	programs := Released(t, version.Build().GetPrevious())
	l := Start(t, Ready)
	l.Use(programs)
	l.Init()
	notes := deployNotes(l, "notes", "", "")
	visitAll(l, notes)()
	for _, operation := range []func(*Lab){upgradeWithAnOutage, replaceKeys, changeAllAddresses} {
		operation(l)
		l.awaitCluster("a", "b", "c")
		awaitVolumes(l, "notes", isWhole)
		upIn(l, "notes", nil, "-force")
		visitAll(l, notes)()
	}
}

// upgradeWithAnOutage follows "Skipping releases" in upgrade.md.
func upgradeWithAnOutage(l *Lab) {
	units, err := filepath.Glob("../../examples/systemd/*.service")
	must.NoError(l.t, err)
	for _, m := range l.Machines {
		m.Run("systemctl stop waypoint-server")
		for _, name := range []string{"waypoint", "waypoint-entrypoint", "waypoint-member"} {
			replaceFile(m, filepath.Join(Programs(), name), "/usr/local/bin")
		}
		for _, unit := range units {
			replaceFile(m, unit, "/usr/local/lib/systemd/system")
		}
	}
	l.Use(Programs())
	for _, m := range l.Machines {
		m.Run("systemctl daemon-reload; systemctl restart --no-block waypoint-server waypoint-runner waypoint-machine")
		harness.Prints(l.t, m.Command("waypoint version -client"), 0, version.Release)
	}
}

// replaceFile copies a file over the one with the same name in a directory of a machine.
func replaceFile(m *Machine, source, dir string) {
	file, err := os.Open(source)
	must.NoError(m.lab.t, err)
	defer file.Close()
	cmd := m.Command(fmt.Sprintf(`install --mode="$(stat --format=%%a %[1]s)" <(cat) %[1]s`, dir+"/"+filepath.Base(source)))
	cmd.Stdin = file
	_, err = Output(cmd)
	must.NoError(m.lab.t, err)
}

// replaceKeys takes the first steps of "If keys have leaked" in security.md.
func replaceKeys(l *Lab) {
	l.show(l.Machine("a").Command("waypoint operator keyring rotate -data-dir=/var/lib/waypoint"))
	l.Until(recovery, func() error { return l.wantOutput("", "operator", "ca", "rotate", approve) })
	l.Waypoint("operator", "ca", "list")
}

// changeAllAddresses follows "New addresses" in recovery.md. The last parts of the addresses become 11, 12 and 13.
func changeAllAddresses(l *Lab) {
	const services = "waypoint-server waypoint-runner waypoint-machine"
	const renumber = `sed -Ei 's/(` + network + `)([123])\b/\11\2/g' `
	var addrs []string
	add := []string{"machine", "add"}
	for _, m := range l.Machines {
		m.Addr = strings.Replace(m.Addr, network, network+"1", 1)
		addrs = append(addrs, m.Addr)
		add = append(add, "root@"+m.Addr, "-advertise="+m.Name+"="+m.Addr)
		m.Run(`systemctl stop ` + services + `; route=$(ip route show default); ip -4 address flush dev eth0
			ip address add ` + m.Addr + `/24 dev eth0; ip route add $route`)
		l.show(l.Laptop("ssh", "-o", "StrictHostKeyChecking=accept-new", "root@"+m.Addr, "true"))
	}
	for _, m := range l.Machines {
		m.Run(`cd /etc/waypoint; ` + renumber + `server.hcl runner.env machine.env
			echo 'retry_join = "` + strings.Join(addrs, ",") + `"' >>server.hcl; systemctl start --no-block ` + services)
	}
	l.Until(recovery, func() error { return l.wantOutput("", "login", "-addr="+addrs[0]+":9701") })
	l.Waypoint(add...)
	// This corrects the DNS records.
	l.show(l.Laptop("env", "--chdir="+l.dir, "bash", "-c", renumber+`unbound.conf; kill -HUP "$(<laptop.pid)"`))
}
