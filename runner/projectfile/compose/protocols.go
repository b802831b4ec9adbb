package compose

import (
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"
)

// isOtherProtocol reports whether a port is well known for a protocol that is not HTTP.
func isOtherProtocol(port uint32) bool {
	return slices.Contains([]uint32{
		// Databases
		1433, 1521, 3306, 5432, 6379, 6432, 7687, 9042, 9300, 11211, 26257, 26379, 27017, 33060,
		// Message brokers
		1883, 2181, 4222, 5671, 5672, 8883, 9092, 29092, 61616,
		// Mail
		25, 110, 143, 465, 587, 993, 995, 1025, 4190,
		// Names, addresses, time, logs and directories
		53, 67, 68, 69, 123, 161, 162, 389, 514, 636, 853, 1812, 1813, 5044,
		// Files and remote logins
		20, 21, 22, 23, 137, 138, 139, 445, 548, 873, 990, 2049, 2222, 3389, 5900, 6881, 9418, 22000, 51413,
		// Chat, calls and streams
		554, 1935, 3478, 5060, 5061, 5222, 5223, 5269, 5349, 6667, 6697, 30033, 64738,
		// Games and VPNs
		1194, 19132, 25565, 25575, 27015, 51820,
	}, port)
}

// isDebugger reports whether a port is well known for a debugger, which lets its clients run any code.
func isDebugger(port uint32) bool {
	return slices.Contains([]uint32{2345, 5005, 5858, 9003, 9229, 9230, 35729}, port)
}

// adminPortReason says why a port of adminPorts stays private.
const adminPortReason = "anybody could manage the service there"

// adminPorts has the ports at which programs let anybody manage them, by the last part of the names of their images.
var adminPorts = map[string][]uint32{
	"kubo go-ipfs":               {5001},
	"ipfs-cluster":               {9094, 9095},
	"caddy caddy-docker-proxy":   {2019},
	"docker docker-socket-proxy": {2375},
	"kong kong-gateway":          {8001, 8002, 8444, 8445},
	"hydra":                      {4445},
	"kratos":                     {4434},
	"envoy":                      {9901},
}

// keepsAdminPort reports whether a port of a new template manages the service without a login, and so stays private.
func (s *service) keepsAdminPort(port uint32) bool {
	if !s.isNewTemplate() {
		return false
	}
	for images, ports := range adminPorts {
		if s.isImage(images) && slices.Contains(ports, port) {
			return true
		}
	}
	return false
}

// isNoWebsite reports whether a port may speak HTTP, but usually does so over TLS or only for other programs.
func isNoWebsite(port uint32) bool {
	return isDebugger(port) || slices.Contains([]uint32{443, 2379, 2380, 5984, 8443, 9093, 9200, 9443, 50051}, port)
}

// These ranks say how likely a port is to serve a website over plain HTTP.
const (
	notHTTP = iota
	maybeHTTP
	commonlyHTTP
	declaredHTTP
)

// likeliestHTTP returns the first of the ports with the highest rank, and that rank. The port is nil for notHTTP.
func (s *service) likeliestHTTP(ports []types.ServicePortConfig) (best *types.ServicePortConfig, bestRank int) {
	isUDP := map[uint32]bool{}
	for _, port := range ports {
		if port.Protocol == "udp" {
			isUDP[port.Target] = true
		}
	}
	isDatabase, checked := s.isDatabase(), s.checkedPort()
	for i, port := range ports {
		rank := maybeHTTP
		switch {
		case port.Protocol != "" && port.Protocol != "tcp":
			rank = notHTTP
		case port.AppProtocol == "http":
			rank = declaredHTTP
		case port.AppProtocol != "" || isDatabase || isOtherProtocol(port.Target) || isNoWebsite(port.Target):
			rank = notHTTP
		case s.keepsAdminPort(port.Target):
			rank = notHTTP
		case slices.Contains([]uint32{80, 3000, 8000, 8080}, port.Target):
			rank = commonlyHTTP
		case isUDP[port.Target] && port.Target != checked:
			rank = notHTTP // Plain HTTP has no use for UDP, but games and calls take both on one port.
		}
		if rank > bestRank {
			best = &ports[i]
			bestRank = rank
		}
	}
	return best, bestRank
}

// ownURL matches a URL by which a container reaches itself with plain HTTP, and its port.
var ownURL = regexp.MustCompile(`http://(?:localhost|127\.0\.0\.1|0\.0\.0\.0)(?::(\d+))?`)

// checkedPort returns the port to which the service's health check sends an HTTP request, or 0.
func (s *service) checkedPort() uint32 {
	if s.config.HealthCheck == nil {
		return 0
	}
	found := ownURL.FindStringSubmatch(s.vars.value(strings.Join(s.config.HealthCheck.Test, " ")))
	switch {
	case found == nil:
		return 0
	case found[1] == "":
		return 80
	}
	return parsePort(found[1])
}

// exposedPorts returns the items of "expose". A range stands for its first port.
func (s *service) exposedPorts() (ports []types.ServicePortConfig) {
	for _, item := range s.config.Expose {
		number, protocol, _ := strings.Cut(item, "/")
		if target := parsePort(number); target != 0 {
			ports = append(ports, types.ServicePortConfig{Target: target, Protocol: protocol})
		}
	}
	return ports
}

// parsePort returns the number of a port or of the first port in a range, or 0 if the text is neither.
func parsePort(text string) uint32 {
	first, _, _ := strings.Cut(text, "-")
	number, err := strconv.ParseUint(strings.TrimSpace(first), 10, 16)
	if err != nil {
		return 0
	}
	return uint32(number)
}
