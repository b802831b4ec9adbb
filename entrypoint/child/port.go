package child

import (
	"math/rand/v2"
	"strconv"

	"waypoint/api/entrypointpb"
)

// EnvPort is the environment variable with the port that the app is to listen on.
const EnvPort = "PORT"

// The ports to choose from lie below the range of outgoing connections, because such a connection could take the
// port before the app does.
const (
	firstPort = 20000
	portCount = 12768
)

// ChoosePort returns the port that an environment has. If it has none, ChoosePort adds a free port. Each start may
// get another port, because a process may have taken the last one.
func ChoosePort(env []string) ([]string, uint32) {
	if text := Getenv(env, EnvPort); text != "" {
		port, err := strconv.ParseUint(text, 10, 16)
		if err != nil {
			return env, 0
		}
		return env, uint32(port)
	}
	for range 100 {
		port := firstPort + rand.IntN(portCount)
		if portFree(port) {
			return WithPort(env, uint32(port)), uint32(port)
		}
	}
	return env, 0
}

// WithPort returns an environment with the port, unless it has one or port is 0.
func WithPort(env []string, port uint32) []string {
	if port == 0 || Getenv(env, EnvPort) != "" {
		return env
	}
	env, _ = Environ(env, []*entrypointpb.EnvVar{{Name: EnvPort, Value: strconv.Itoa(int(port))}})
	return env
}
