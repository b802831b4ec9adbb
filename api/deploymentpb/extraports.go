package deploymentpb

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// MaxExtraPorts is how many ports of an app can have URLs besides its main port.
const MaxExtraPorts = 16

// ExtraPortsNeedUpgrade is the message for a cluster in which some server would ignore the port of a hostname.
const ExtraPortsNeedUpgrade = `URLs for extra ports need release 0.4 on all servers: ` +
	`see "waypoint operator upgrade check"`

// CheckExtraPorts returns an error that says what is wrong with the extra ports, or nil.
func (x *Service) CheckExtraPorts() error {
	ports := x.GetExtraPorts()
	switch {
	case len(ports) > MaxExtraPorts:
		return fmt.Errorf("list at most %d ports", MaxExtraPorts)
	case len(ports) > 0 && (x.GetWorker() || x.GetPort() == 0):
		// Otherwise the entrypoint might take one of them for the main port.
		return errors.New(`the app needs a main URL with a fixed port: set "port" in its url block`)
	}
	for i, port := range ports {
		if port < 1 || port > 65535 {
			return fmt.Errorf("%d is not a port from 1 to 65535", port)
		}
		if port == x.GetPort() || slices.Contains(ports[:i], port) {
			return fmt.Errorf("port %d has a URL already: name it only once", port)
		}
	}
	return nil
}

// IsMainPort reports whether the port of a hostname stands for the app's main port, as 0 always does.
func (x *Service) IsMainPort(port uint32) bool { return port == 0 || port == x.GetPort() }

// Declares reports whether a hostname may lead to a port of the app.
func (x *Service) Declares(port uint32) bool {
	return x.IsMainPort(port) || slices.Contains(x.GetExtraPorts(), port)
}

// JoinAppPort returns the name of what a URL leads to: "web:9001", or "web" for port 0.
func JoinAppPort(app string, port uint32) string {
	if port == 0 {
		return app
	}
	return app + ":" + strconv.Itoa(int(port))
}

// SplitAppPort is the inverse of JoinAppPort. Any other text is returned whole, with port 0.
func SplitAppPort(text string) (app string, port uint32) {
	app, digits, _ := strings.Cut(text, ":")
	number, err := strconv.ParseUint(digits, 10, 16)
	if err != nil || JoinAppPort(app, uint32(number)) != text {
		return text, 0
	}
	return app, uint32(number)
}
