package docker

import (
	"testing"

	"github.com/moby/moby/api/types/system"
)

func TestLayersAreWhereTheImageStoreKeepsThem(t *testing.T) {
	const (
		ownSocket = "/var/run/docker/containerd/containerd.sock"
		moved     = "version = 2\ndisabled_plugins = [\"cri\"]\n\n  root = '/mnt/images' # the large disk\n[grpc]\n"
		unmoved   = "#root = \"/mnt/images\"\n  [plugins.runtime]\n    root = \"/run/runc\"\n"
	)
	for name, c := range map[string]struct {
		isClassic              bool
		socket, settings, want string
	}{
		"the classic store":       {isClassic: true, socket: containerdSocket, settings: moved, want: "/data"},
		"a new installation":      {socket: containerdSocket, want: "/var/lib/containerd"},
		"an engine before 27":     {want: "/var/lib/containerd"},
		"Docker's own containerd": {socket: ownSocket, settings: moved, want: "/data"},
		"a moved store":           {socket: "/var" + containerdSocket, settings: moved, want: "/mnt/images"},
		"other keys named root":   {socket: containerdSocket, settings: unmoved, want: "/var/lib/containerd"},
	} {
		info := system.Info{DockerRootDir: "/data"}
		if !c.isClassic {
			info.DriverStatus = [][2]string{{"driver-type", "io.containerd.snapshotter.v1"}}
		}
		if c.socket != "" {
			info.Containerd = &system.ContainerdInfo{Address: c.socket}
		}
		if got := layerDir(info, c.settings); got != c.want {
			t.Errorf("%s: the layers are in %s, want %s", name, got, c.want)
		}
	}
}
