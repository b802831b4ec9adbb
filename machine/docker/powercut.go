package docker

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/moby/moby/api/types/events"
	"github.com/moby/moby/client"

	"waypoint/internal/diskspace"
	"waypoint/internal/pace"
)

// Docker syncs neither the layers of images nor the options of volumes. The kernel takes half a minute or more to write
// them, and a power cut within that time leaves empty files.

const (
	configFile     = "/etc/docker/daemon.json"
	defaultDataDir = "/var/lib/docker"
	// reconnectPause is the time between two attempts to follow the events of an engine.
	reconnectPause = time.Second
)

// SyncImages writes the engine's data to disk whenever it has got an image, until ctx ends. The engine would take an
// image with empty files for complete, and so never pull it again.
func (e Engine) SyncImages(ctx context.Context, logger hclog.Logger) error {
	for range pace.Attempts(ctx, reconnectPause) {
		if err := e.syncAfterEvents(ctx); !errors.Is(err, ErrStopped) {
			logger.Debug("failed to write new images to disk", "error", err)
		}
	}
	return ctx.Err()
}

func (e Engine) syncAfterEvents(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	engine, err := e.Connect()
	if err != nil {
		return err
	}
	defer engine.Close()
	answer, err := engine.Info(ctx, client.InfoOptions{})
	if err != nil {
		return err
	}
	dirs := DirsOf(answer.Info)
	arrivals := client.Filters{}.Add("type", string(events.ImageEventType)).Add("event", "pull", "load", "import", "tag")
	stream := engine.Events(ctx, client.EventsListOptions{Filters: arrivals})
	for {
		for _, disk := range diskspace.Of(dirs.Data, dirs.Layers) {
			if err := syncFileSystem(ctx, disk.Path); err != nil {
				return err
			}
		}
		select {
		case <-stream.Messages:
		case err := <-stream.Err:
			return err
		}
	}
}

// syncFileSystem syncs the file system that has a path.
func syncFileSystem(ctx context.Context, path string) error {
	if output, err := exec.CommandContext(ctx, "sync", "-f", path).CombinedOutput(); err != nil {
		return fmt.Errorf("sync: %w: %s", err, strings.TrimSpace(string(output)))
	}
	return nil
}

// PrepareStart removes the volumes whose options a power cut has destroyed, because Docker refuses to start with one of
// them. It does nothing while Docker runs.
func PrepareStart(logger hclog.Logger) {
	if _, err := os.Stat(pidFile); !errors.Is(err, fs.ErrNotExist) {
		return
	}
	var config struct {
		DataRoot string `json:"data-root"`
	}
	// Most machines have no such file, and Docker itself reports an invalid one.
	text, _ := os.ReadFile(configFile)
	_ = json.Unmarshal(text, &config)
	removeTornVolumes(cmp.Or(config.DataRoot, defaultDataDir), logger)
}

// removeTornVolumes removes whole volumes, since a volume without its options would be an empty directory on which an
// app could start. The options only say where the files are, and the next container brings them along.
func removeTornVolumes(dataDir string, logger hclog.Logger) {
	volumes, _ := os.ReadDir(filepath.Join(dataDir, "volumes")) // Docker may never have run.
	for _, entry := range volumes {
		dir := filepath.Join(dataDir, "volumes", entry.Name())
		options, err := os.ReadFile(filepath.Join(dir, "opts.json"))
		if err != nil || json.Valid(options) {
			continue
		}
		// This fails for a directory that has files, or on which files are mounted.
		err = os.Remove(filepath.Join(dir, "_data"))
		if err == nil || errors.Is(err, fs.ErrNotExist) {
			err = os.RemoveAll(dir)
		}
		if err != nil {
			logger.Error("Docker may not start, because the options of a volume are damaged", "dir", dir, "error", err)
			continue
		}
		logger.Warn("removed a Docker volume that had damaged options and no files", "volume", entry.Name())
	}
}
