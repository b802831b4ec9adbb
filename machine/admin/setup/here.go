package setup

import (
	"cmp"
	"fmt"
	"os"
	"slices"
	"strings"

	"waypoint/machine/admin/ssh"
)

// destinationFile on a machine has the ssh destination under which the cluster knows that machine.
const destinationFile = "/etc/waypoint/destination"

// OwnDestinations returns the destinations that mean this computer, which has the given host name. There are none
// unless it is a machine of a cluster.
func OwnDestinations(host string) []string {
	recorded, err := os.ReadFile(destinationFile)
	if err != nil {
		return nil
	}
	return []string{strings.TrimSpace(string(recorded)), host, "root@" + host}
}

// nameHere gives the machine that is set up without ssh the destination at which other computers will look for it.
func (p *Plan) nameHere(s *survey) {
	m := find(p.Machines, func(m *Machine) bool { return m.Destination == ssh.Here })
	if m == nil {
		return
	}
	registered := s.registered(m.Name)
	if registered.GetSystemId() != m.facts.ID {
		registered = nil // A restored state may have a lost machine of the same name.
	}
	m.Destination = cmp.Or(registered.GetSsh(), cmp.Or(s.wishes.User, "root")+"@"+m.PublicAddr.String())
	// A destination that names the public address follows a change of that address.
	user, host, _ := strings.Cut(m.Destination, "@")
	if slices.Contains(registered.GetPublicAddrs(), host) {
		m.Destination = user + "@" + m.PublicAddr.String()
	}
	if !isPublic(m.PublicAddr) && !s.wishes.PublicAddrs[m.Name].IsValid() {
		p.Notes = append(p.Notes, fmt.Sprintf("%s knows only its private address %s. If your provider gives it a "+
			"public one, run this command with -public-addr=%[1]s=ADDRESS.", m.Name, m.PublicAddr))
	}
}
