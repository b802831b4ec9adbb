package plugin

import (
	"net"
	"net/netip"
	"strings"
)

// EnvYield is the variable that makes the entrypoint leave PID 1 to its command.
const EnvYield = "WAYPOINT_ENTRYPOINT_YIELD"

// EnvStopSignal is the variable that tells the entrypoint which signal stops its command.
const EnvStopSignal = "WAYPOINT_ENTRYPOINT_STOP_SIGNAL"

// EnvMachine is the variable that tells the entrypoint the name of its machine, which a container cannot find out.
const EnvMachine = "WAYPOINT_ENTRYPOINT_MACHINE"

// Environment returns the variables with which the entrypoint of a deployment's instances
// connects to the cluster. WAYPOINT_ENTRYPOINT_TOKEN is secret.
func (e *Entrypoint) Environment(deployment string) map[string]string {
	env := map[string]string{
		"WAYPOINT_DEPLOYMENT_ID":    deployment,
		"WAYPOINT_SERVER_ADDR":      strings.Join(e.ServerAddrs, ","),
		"WAYPOINT_SERVER_CA":        e.ServerCA,
		"WAYPOINT_ENTRYPOINT_TOKEN": e.Token,
	}
	if e.OwnAddress {
		env[EnvOwnAddress] = "1"
	}
	return env
}

// Loopback reports whether all servers can only be reached from their own machine.
func (e *Entrypoint) Loopback() bool {
	for _, server := range e.ServerAddrs {
		host, _, err := net.SplitHostPort(server)
		if err != nil {
			return false
		}
		ip, err := netip.ParseAddr(host)
		isLoopback := host == "localhost" || (err == nil && ip.IsLoopback())
		if !isLoopback {
			return false
		}
	}
	return len(e.ServerAddrs) > 0
}
