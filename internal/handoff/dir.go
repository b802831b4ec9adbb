package handoff

import (
	"cmp"
	"os"
	"path/filepath"
)

const (
	// EnvDir names the result of Dir, for the servers and the runners of a machine.
	EnvDir = "WAYPOINT_SOCKET_DIR"
	// defaultDir is made by the server's unit. It outlasts a reboot, because containers that mount it may start
	// before the server.
	defaultDir = "/var/lib/waypoint-sockets"
)

// Dir returns the directory in which the servers of this machine take connections from its containers, or "" if
// the machine has no such directory.
func Dir() string {
	dir := cmp.Or(os.Getenv(EnvDir), defaultDir)
	info, err := os.Stat(dir)
	if err != nil || !info.IsDir() {
		return ""
	}
	return dir
}

// SocketOf returns the path of a node's socket in such a directory.
func SocketOf(dir, nodeID string) string { return filepath.Join(dir, filepath.Base(nodeID)+".sock") }
