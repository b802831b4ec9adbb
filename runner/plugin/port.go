package plugin

import (
	"cmp"
	"errors"
	"net"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"waypoint/errs"
)

// CheckPort returns an error if a process of this machine listens on the port that an instance is to use in the
// machine's own network. Health checks and requests would reach that process instead of the instance.
func CheckPort(port string) error {
	listener, err := net.Listen("tcp", ":"+port)
	if errors.Is(err, syscall.EADDRINUSE) {
		return errs.New(errs.Conflict,
			"port %s is in use on this machine: "+
				"stop what has it, or remove port from the url block and let the app listen on PORT", port)
	}
	if err == nil {
		listener.Close()
	}
	return nil
}

// DefaultPort is the port of a container whose project file and image name none.
const DefaultPort = 3000

// These variables tell the entrypoint about ports besides PORT.
const (
	// EnvOtherPorts lists the ports that count as the app's port if the app opens one of them instead of PORT.
	EnvOtherPorts = "WAYPOINT_ENTRYPOINT_OTHER_PORTS"
	// EnvForwardPort lists ports that others expect the app on. The entrypoint forwards the first of them that the app
	// does not listen on to the app's port.
	EnvForwardPort = "WAYPOINT_ENTRYPOINT_FORWARD_PORT"
)

// EnvOwnAddress tells the entrypoint about Entrypoint.OwnAddress.
const EnvOwnAddress = "WAYPOINT_ENTRYPOINT_OWN_ADDRESS"

// ImagePorts is what an image says about the port of its app. A field is 0 if the image does not say.
type ImagePorts struct {
	Env     int // the value of the image's variable PORT
	Exposed int // the exposed TCP port, if the image has exactly one
}

// PortsOf returns the ports of an image with these variables (NAME=VALUE) and exposed ports ("80/tcp").
func PortsOf(env []string, exposed map[string]struct{}) ImagePorts {
	var ports ImagePorts
	for _, entry := range env {
		if text, ok := strings.CutPrefix(entry, "PORT="); ok {
			ports.Env = portNumber(text)
		}
	}
	tcp := map[int]bool{}
	for item := range exposed {
		text, protocol, _ := strings.Cut(item, "/")
		if protocol == "" || strings.EqualFold(protocol, "tcp") {
			ports.Exposed = portNumber(text)
			tcp[ports.Exposed] = true
		}
	}
	if len(tcp) != 1 {
		ports.Exposed = 0
	}
	return ports
}

func portNumber(text string) int {
	port, err := strconv.ParseUint(text, 10, 16)
	if err != nil {
		return 0
	}
	return int(port)
}

// Port returns the value for PORT. It never takes the exposed port, because an app that listens on PORT may expose
// a second port for metrics or a debugger.
func (p ImagePorts) Port() int { return cmp.Or(p.Env, DefaultPort) }

// Others returns the ports, besides port, on which an app that ignores PORT may listen, the likeliest first.
// The argument serving is Serving.Port.
func (p ImagePorts) Others(port, serving int) []int {
	if isSecondary(p.Exposed, serving) {
		p.Exposed = 0
	}
	var others []int
	for _, other := range []int{p.Env, p.Exposed, DefaultPort} {
		if other != 0 && other != port && !slices.Contains(others, other) {
			others = append(others, other)
		}
	}
	return others
}

// isSecondary reports whether an exposed port seems to be an additional port, which the app may open before its main
// port. Such a port must neither make the app ready nor get its requests.
func isSecondary(exposed, serving int) bool {
	switch exposed {
	case 80, serving:
		return false
	case 2345, 4024, 5005, 5858, 9229, 40000, // debuggers of Go, .NET, Java and Node.js
		2112, 6060, 9090, 9100, 9394, 9404, 9464: // metrics and profiles
		return true
	}
	return serving != 0
}

// JoinPorts formats ports as the value of EnvOtherPorts or EnvForwardPort.
func JoinPorts(ports []int) string {
	texts := make([]string, len(ports))
	for i, port := range ports {
		texts[i] = strconv.Itoa(port)
	}
	return strings.Join(texts, ",")
}

// Ports are the ports of an app's "port" blocks.
type Ports struct {
	// TCP has the ports on which the servers may listen for the app. The platform does not publish them.
	TCP []PublishedPort
	// UDP has the ports that the platform must publish on the machines of the instances.
	UDP []PublishedPort
	// Extra has the ports of an instance that have URLs, besides its main port.
	Extra []uint32 `json:",omitempty"`
}

// PublishedPort leads from the port Published of a machine to the port Target of an instance.
type PublishedPort struct{ Target, Published int }

// Any reports whether there are any ports.
func (p Ports) Any() bool { return len(p.TCP) > 0 || len(p.UDP) > 0 || len(p.Extra) > 0 }
