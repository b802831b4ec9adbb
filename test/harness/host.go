package harness

import (
	"context"
	"net"
	"os/exec"
)

// Host runs processes elsewhere than beside the harness, for example in a network
// namespace.
type Host interface {
	// Addr is the IP address that processes in the host listen on.
	Addr() string
	// Enter makes a command that is not started yet run in the host.
	Enter(cmd *exec.Cmd)
	// Dial opens a TCP connection from the host to an IP address and port.
	Dial(ctx context.Context, addr string) (net.Conn, error)
}

// Address is a Host that is only an IP address of this machine.
type Address string

// Addr implements Host.
func (a Address) Addr() string { return string(a) }

// Enter implements Host.
func (Address) Enter(*exec.Cmd) {}

// Dial implements Host.
func (Address) Dial(ctx context.Context, addr string) (net.Conn, error) {
	return (&net.Dialer{}).DialContext(ctx, "tcp", addr)
}

// Role is what runs in a host.
type Role string

// The roles that Cluster.Host is asked for. Only nodes and clients have numbers;
// of the others there is one host each.
const (
	NodeRole   Role = "node"   // the n-th node
	ClientRole Role = "client" // what Dial returns for n
	UserRole   Role = "user"   // commands
	AppRole    Role = "app"    // runners, and instances that the harness starts
)

// enter makes a command run where its role does.
func (c *Cluster) enter(cmd *exec.Cmd, role Role, i int) {
	if c.Host != nil {
		c.Host(role, i).Enter(cmd)
	}
}

// roleOf is what a call of the CLI is: a runner starts applications.
func roleOf(args []string) Role {
	if len(args) > 0 && args[0] == "runner" {
		return AppRole
	}
	return UserRole
}
