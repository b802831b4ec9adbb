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

// CheckPort returns an error if a process of this machine has the port that an instance is to
// use in the machine's network: health checks and requests would reach that one.
func CheckPort(port string) error {
	listener, err := net.Listen("tcp", ":"+port)
	if errors.Is(err, syscall.EADDRINUSE) {
		return errs.New(errs.Conflict, "port %s is in use on this machine: stop what has it, or remove port from the url block and let the app listen on PORT", port)
	}
	if err == nil {
		listener.Close()
	}
	return nil
}

// DefaultPort is the port of a container whose project file and image name none.
const DefaultPort = 3000

// The variables that tell the entrypoint about ports besides PORT.
const (
	EnvOtherPorts  = "WAYPOINT_ENTRYPOINT_OTHER_PORTS"  // that count if the app opens one of them instead
	EnvForwardPort = "WAYPOINT_ENTRYPOINT_FORWARD_PORT" // the first that is not the app's leads to it
)

// ImagePorts is what an image says about the port of its app. 0 is nothing.
type ImagePorts struct {
	Env     int // the value of its variable PORT
	Exposed int // its only exposed TCP port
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
		if text, protocol, _ := strings.Cut(item, "/"); protocol == "" || strings.EqualFold(protocol, "tcp") {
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

// Port returns the value for PORT. It is never the exposed port: that may be a second one, for metrics or a debugger, of
// an app that listens on PORT.
func (p ImagePorts) Port() int { return cmp.Or(p.Env, DefaultPort) }

// Others returns the ports besides port on which an app may listen that ignores PORT, the likeliest first. Serving is
// Serving.Port.
func (p ImagePorts) Others(port, serving int) []int {
	if secondary(p.Exposed, serving) {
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

// secondary reports whether an exposed port is one that the app may open before its main one. That must not make it
// ready, nor get its requests.
func secondary(exposed, serving int) bool {
	switch exposed {
	case 80, serving:
		return false
	case 2345, 4024, 5005, 5858, 9229, 40000, // debuggers of Go, .NET, Java and Node.js
		2112, 6060, 9090, 9100, 9394, 9404, 9464: // metrics and profiles
		return true
	}
	return serving != 0
}

// JoinPorts returns ports as EnvOtherPorts has them.
func JoinPorts(ports []int) string {
	texts := make([]string, len(ports))
	for i, port := range ports {
		texts[i] = strconv.Itoa(port)
	}
	return strings.Join(texts, ",")
}
