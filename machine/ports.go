package machine

import (
	"context"
	"encoding/json"
	"fmt"
	"math"
	"net"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"waypoint/machine/firewall"
)

// openedFile lists the TCP ports that the service has opened in ufw or firewalld.
const openedFile = "opened-ports.json"

// maxSSHPorts is how many ports of sshd a report can have.
const maxSSHPorts = 16

// validPorts returns those of the numbers that are ports.
func validPorts(numbers []uint32) (ports []uint16) {
	for _, number := range numbers {
		if number > 0 && number <= math.MaxUint16 {
			ports = append(ports, uint16(number))
		}
	}
	return ports
}

// openPorts lets ufw or firewalld follow the TCP ports on which the machine's server listens for apps. It has a
// goroutine of its own, because each of their commands may take a second.
func (s *Service) openPorts(ctx context.Context) error {
	var wanted []uint16
	var retry <-chan time.Time
	isKnown := false
	for {
		select {
		case ports := <-s.tcpPorts:
			if isKnown && slices.Equal(ports, wanted) {
				continue
			}
			wanted = ports
			isKnown = true
		case <-retry:
		case <-ctx.Done():
			return ctx.Err()
		}
		retry = nil
		err := s.followPorts(ctx, wanted)
		if err != nil {
			err = fmt.Errorf("open the ports of apps in the firewall: %w", err)
			retry = time.After(retryInterval)
		}
		s.portErrors.put(err)
	}
}

func (s *Service) followPorts(ctx context.Context, wanted []uint16) error {
	files := store{dir: s.cfg.Dir} // The service's own store belongs to another goroutine.
	var added []uint16
	if err := files.read(openedFile, func(data []byte) error { return json.Unmarshal(data, &added) }); err != nil {
		return err
	}
	if len(wanted) == 0 && len(added) == 0 {
		return nil
	}
	frontend := firewall.FindFrontend(ctx)
	if frontend == nil {
		return nil
	}
	return frontend.Follow(ctx, wanted, added, func(added []uint16) error {
		return files.write(openedFile, func() ([]byte, error) { return json.Marshal(added) })
	})
}

// readSSHPorts returns the ports in the configuration of sshd, in the files that distributions use.
func readSSHPorts() []uint32 {
	config := readText("/etc/ssh/sshd_config")
	included, _ := filepath.Glob("/etc/ssh/sshd_config.d/*.conf") // The pattern is valid.
	for _, path := range included {
		config += "\n" + readText(path)
	}
	return sshPorts(config)
}

// sshPorts returns the sorted ports that the text of sshd_config(5) names. Without the keyword Port, 22 is among them.
func sshPorts(config string) []uint32 {
	var ports []uint32
	hasPort := false
	for line := range strings.Lines(config) {
		fields := strings.Fields(strings.NewReplacer("=", " ", `"`, " ").Replace(line))
		if len(fields) < 2 {
			continue
		}
		text := ""
		switch strings.ToLower(fields[0]) {
		case "port":
			text = fields[1]
			hasPort = true
		case "listenaddress":
			_, text, _ = net.SplitHostPort(fields[1]) // An address without a port results in no text.
		}
		if number, err := strconv.ParseUint(text, 10, 16); err == nil {
			ports = append(ports, uint32(number))
		}
	}
	if !hasPort {
		ports = append(ports, 22)
	}
	slices.Sort(ports)
	ports = slices.Compact(ports)
	return ports[:min(len(ports), maxSSHPorts)]
}
