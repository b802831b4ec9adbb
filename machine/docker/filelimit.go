package docker

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/client"

	"waypoint/api/copiespb"
)

// LimitFiles sets RLIMIT_FSIZE for all processes of the running containers that can write to a volume. Their writes
// beyond this offset of any file then fail with EFBIG and SIGXFSZ, and their children inherit that. The largest number
// takes the limit back to what the container was started with.
func (e Engine) LimitFiles(ctx context.Context, v *copiespb.Volume, bytes uint64) error {
	engine, err := e.Connect()
	if errors.Is(err, ErrStopped) {
		return nil
	}
	if err != nil {
		return err
	}
	defer engine.Close()
	listed, err := engine.ContainerList(ctx, client.ContainerListOptions{})
	if err != nil {
		return fmt.Errorf("list the containers of volume %s: %w", v.GetName(), err)
	}
	writes := func(m container.MountPoint) bool { return m.RW && isOfVolume(m, v) }
	for _, c := range listed.Items {
		if slices.ContainsFunc(c.Mounts, writes) {
			err = errors.Join(err, limitContainer(ctx, engine, c.ID, bytes))
		}
	}
	if err != nil {
		return fmt.Errorf("limit the containers of volume %s: %w", v.GetName(), err)
	}
	return nil
}

func limitContainer(ctx context.Context, engine *client.Client, id string, bytes uint64) error {
	found, err := engine.ContainerInspect(ctx, id, client.ContainerInspectOptions{})
	if err != nil {
		return err
	}
	for _, own := range found.Container.HostConfig.Ulimits {
		if own.Name == "fsize" {
			bytes = min(bytes, uint64(own.Soft)) // -1 becomes the largest number.
		}
	}
	// The second pass finds the children that were forked during the first one.
	for range 2 {
		var pids []int
		pids, err = pidsOfContainer(id)
		for _, pid := range pids {
			err = errors.Join(err, limitFileSize(pid, bytes))
		}
	}
	return err
}

// pidsOfContainer returns a container's processes. With each of Docker's drivers, their control group has its ID.
func pidsOfContainer(id string) (pids []int, err error) {
	entries, err := os.ReadDir("/proc")
	for _, entry := range entries {
		pid, err := strconv.Atoi(entry.Name())
		if err != nil {
			continue
		}
		groups, _ := os.ReadFile("/proc/" + entry.Name() + "/cgroup") // The process may have ended.
		if strings.Contains(string(groups), id) {
			pids = append(pids, pid)
		}
	}
	return pids, err
}
