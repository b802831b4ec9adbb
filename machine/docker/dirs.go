package docker

import (
	"os"
	"regexp"
	"slices"
	"strings"

	"github.com/moby/moby/api/types/system"
)

// These are the defaults of the machine's containerd. A containerd that Docker starts itself has another socket, and
// keeps its files among Docker's.
const (
	containerdSocket = "/run/containerd/containerd.sock"
	containerdConfig = "/etc/containerd/config.toml"
	containerdDir    = "/var/lib/containerd"
)

// rootSetting matches the top-level key "root" in containerd's configuration. No table may begin before it.
var rootSetting = regexp.MustCompile(`\A(?:[ \t]*(?:[^\[\s].*)?\n)*?[ \t]*root\s*=\s*["'](.+?)["']`)

// Dirs are where an engine keeps its files. They can be on different disks.
type Dirs struct {
	// Data is Docker's "data-root", which has the volumes.
	Data string
	// Layers has the images, the files of containers and BuildKit's cache. It differs from Data with containerd's image
	// store, the default since Docker 29.
	Layers string
}

// DirsOf returns the directories of an engine on this machine.
func DirsOf(info system.Info) Dirs {
	config, _ := os.ReadFile(containerdConfig) // Without this file, containerd has its defaults.
	layers := layerDir(info, string(config))
	if _, err := os.Stat(layers); err != nil {
		layers = info.DockerRootDir // A flag has moved containerd's files, and this is the best guess.
	}
	return Dirs{Data: info.DockerRootDir, Layers: layers}
}

func layerDir(info system.Info, containerdSettings string) string {
	hasStore := slices.Contains(info.DriverStatus, [2]string{"driver-type", "io.containerd.snapshotter.v1"})
	// Before release 27, Docker does not say which containerd it uses.
	isOfMachine := info.Containerd == nil || strings.TrimPrefix(info.Containerd.Address, "/var") == containerdSocket
	if !hasStore || !isOfMachine {
		return info.DockerRootDir
	}
	if match := rootSetting.FindStringSubmatch(containerdSettings); match != nil {
		return match[1]
	}
	return containerdDir
}
