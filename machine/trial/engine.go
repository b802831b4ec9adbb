package trial

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"waypoint/internal/hostnet"
	"waypoint/machine/docker"
)

const (
	// name is that of the image, and begins those of the network and the containers.
	name = "waypoint-trial"
	// label marks all that a trial makes in Docker.
	label      = "waypoint.machine-trial"
	dockerfile = "FROM scratch\nCOPY Dockerfile /\nLABEL " + label + "=true\n"
	// networkMarker is a file that says that this machine has to remove the network.
	networkMarker = "network"
	ethernetMTU   = 1500
)

// engine is what a trial has in Docker. It uses the program docker, because builds depend on that and on its plugin.
type engine struct {
	dir       string
	container *container // nil unless one runs
}

func (e *engine) command(ctx context.Context, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, "docker", args...)
	// The runner does not have root's own plugins and settings either.
	cmd.Env = []string{"PATH=" + os.Getenv("PATH"), "HOME=" + e.dir, "DOCKER_BUILDKIT=1"}
	cmd.WaitDelay = time.Second
	return cmd
}

// docker runs a command, and returns its output. It does not make systemd start a stopped engine.
func (e *engine) docker(ctx context.Context, args ...string) (string, error) {
	client, err := docker.Engine{}.Connect()
	if err != nil {
		return "", err
	}
	defer client.Close()
	var stderr strings.Builder
	cmd := e.command(ctx, args...)
	cmd.Stderr = &stderr
	output, err := cmd.Output()
	if err != nil {
		return "", explain(ctx, args[0], stderr.String(), err)
	}
	return strings.TrimSpace(string(output)), nil
}

// create runs a command that an interrupt does not end, because the engine could finish it after the removal.
func (e *engine) create(ctx context.Context, args ...string) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), stepLimit)
	defer cancel()
	_, err := e.docker(ctx, args...)
	return err
}

// explain returns in one line why a command has failed.
func explain(ctx context.Context, command, stderr string, err error) error {
	if ctx.Err() != nil {
		return fmt.Errorf(`"docker %s" has not answered in %s`, command, stepLimit)
	}
	text := strings.Join(strings.Fields(strings.ToValidUTF8(stderr, "?")), " ")
	return fmt.Errorf(`"docker %s" fails: %.500s`, command, cmp.Or(strings.TrimSuffix(text, "."), err.Error()))
}

func (e *engine) build(ctx context.Context) error {
	source := filepath.Join(e.dir, "source")
	if err := os.MkdirAll(source, 0o700); err != nil {
		return err
	}
	if err := os.WriteFile(filepath.Join(source, "Dockerfile"), []byte(dockerfile), 0o600); err != nil {
		return err
	}
	return e.create(ctx, "build", "--quiet", "--tag="+name, source)
}

func networkName(id string) string { return name + "-" + id }

// createNetwork creates an overlay network with the MTU that runners give to the networks of apps.
func (e *engine) createNetwork(ctx context.Context, id string) error {
	if err := os.WriteFile(filepath.Join(e.dir, networkMarker), nil, 0o600); err != nil {
		return err
	}
	_ = e.removeAll(ctx, "network") // An earlier attempt or a lost machine may have left one.
	nodeAddr, err := e.docker(ctx, "info", "--format={{.Swarm.NodeAddr}}")
	if err != nil {
		return err
	}
	addr, _ := netip.ParseAddr(nodeAddr) // No interface has an invalid address.
	mtu := min(cmp.Or(hostnet.MTU(addr), ethernetMTU), ethernetMTU)
	return e.create(ctx, "network", "create", "--driver=overlay", "--attachable", "--label="+label,
		fmt.Sprint("--opt=com.docker.network.driver.mtu=", mtu), networkName(id))
}

// remove removes what any trial has made. The network stays while other machines have containers in it.
func (e *engine) remove(ctx context.Context) error {
	if _, err := os.Stat(e.dir); errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	err := errors.Join(e.stop(ctx), e.removeAll(ctx, "image"))
	if _, missing := os.Stat(filepath.Join(e.dir, networkMarker)); missing == nil {
		err = errors.Join(err, e.removeAll(ctx, "network"))
	}
	if err != nil {
		return err
	}
	return os.RemoveAll(e.dir)
}

// removeAll removes the objects of a kind that have the label.
func (e *engine) removeAll(ctx context.Context, kind string) error {
	list := []string{kind, "ls", "--quiet", "--filter=label=" + label}
	remove := []string{kind, "rm"}
	if kind == "container" {
		list = append(list, "--all")
		remove = append(remove, "--force")
	}
	found, err := e.docker(ctx, list...)
	if found != "" {
		_, err = e.docker(ctx, append(remove, strings.Fields(found)...)...)
	}
	return err
}
