//go:build linux

package hosts

import (
	"os/exec"

	"waypoint/test/must"
)

// Machine is a machine of a Lab. The commands "reboot" and "poweroff" work in it, and each boot has its own boot ID.
type Machine struct {
	Name string // its host name, and its name in the laptop's ssh configuration
	Addr string // its IP address, on the link eth0

	lab *Lab
}

// Command returns a command that runs a bash script as root on the machine, without its sshd. The script can read the
// command's standard input. It gets no signals from the command, but ends when the machine goes off.
func (m *Machine) Command(script string) *exec.Cmd {
	return m.lab.command(m.lab.t.Context(), "run", m.Name, script)
}

// Try runs a script like Command, and returns its output like Output.
func (m *Machine) Try(script string) (string, error) { return Output(m.Command(script)) }

// Run is like Try for a script that must succeed.
func (m *Machine) Run(script string) string {
	m.lab.t.Helper()
	out, err := m.Try(script)
	must.NoError(m.lab.t, err)
	return out
}

// Install installs Debian packages, which are separated by spaces. Empty lists those that there are.
func (m *Machine) Install(packages string) {
	m.lab.t.Helper()
	m.Run("apt-get update && DEBIAN_FRONTEND=noninteractive apt-get install --yes --no-install-recommends " + packages)
}

// Running reports whether the machine is on. It stays on during a reboot.
func (m *Machine) Running() bool {
	return m.lab.command(m.lab.t.Context(), "running", m.Name).Run() == nil
}

// BootID returns the ID of the machine's current boot.
func (m *Machine) BootID() string {
	m.lab.t.Helper()
	return m.Run("cat /proc/sys/kernel/random/boot_id")
}
