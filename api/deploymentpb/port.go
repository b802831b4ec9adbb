package deploymentpb

import "fmt"

// The protocols of a PortSpec.
const (
	TCP = "tcp"
	UDP = "udp"
)

// MaxPorts is how many ports a deployment can have.
const MaxPorts = 256

// ValidPort reports whether a number is that of a TCP or UDP port.
func ValidPort[N int | uint32](number N) bool { return number >= 1 && number <= 65535 }

// Label returns the published port as users write it: "2222/tcp".
func (p *PortSpec) Label() string { return fmt.Sprintf("%d/%s", p.GetPublished(), p.GetProtocol()) }

// Collides reports whether two specs publish the same port.
func (p *PortSpec) Collides(other *PortSpec) bool {
	return p.GetPublished() == other.GetPublished() && p.GetProtocol() == other.GetProtocol()
}
