package disk

import (
	"context"
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"slices"

	"github.com/hashicorp/go-hclog"
	"github.com/moby/moby/client"

	"waypoint/internal/atomicfile"
)

// pauses are the containers that this package has paused. It never resumes one that somebody else has paused.
type pauses struct {
	file   string
	logger hclog.Logger
	ids    map[string][]string // by the key of the source that has grown
}

func (p *pauses) load() {
	p.ids = map[string][]string{}
	text, err := os.ReadFile(p.file)
	if err == nil {
		err = json.Unmarshal(text, &p.ids)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		p.logger.Error(`failed to read the list of paused containers; resume them with "docker unpause"`, "error", err)
	}
}

// set replaces the containers of a source. It goes on if the disk is too full for the file.
func (p *pauses) set(key string, ids []string) {
	if slices.Equal(p.ids[key], ids) {
		return
	}
	p.ids[key] = ids
	if len(ids) == 0 {
		delete(p.ids, key)
	}
	text, err := json.Marshal(p.ids)
	if err == nil {
		err = atomicfile.Write(p.file, text, 0o600)
	}
	if err != nil {
		p.logger.Error("failed to save the list of paused containers", "error", err)
	}
}

// pause pauses the writers of a source. It saves the list afterward, because a sync can take long while they write.
func (p *pauses) pause(ctx context.Context, engine *client.Client, key string, s *source) error {
	var failures []error
	for _, id := range s.running {
		p.logger.Warn("pausing a container that fills the disk", "container", id, "files", key)
		_, err := engine.ContainerPause(ctx, id, client.ContainerPauseOptions{})
		failures = append(failures, err)
	}
	// A call that has failed may still take effect. If it does not, the next round forgets the container.
	p.set(key, slices.Concat(p.ids[key], s.running))
	return errors.Join(failures...)
}

func (p *pauses) resume(ctx context.Context, engine *client.Client) error {
	var failures []error
	for key, ids := range p.ids {
		var left []string
		for _, id := range ids {
			p.logger.Info("the disk has room again; resuming a container", "container", id)
			if _, err := engine.ContainerUnpause(ctx, id, client.ContainerUnpauseOptions{}); err != nil {
				failures = append(failures, err)
				left = append(left, id)
			}
		}
		p.set(key, left)
	}
	return errors.Join(failures...)
}

// forgetEnded forgets the containers that somebody has resumed, stopped or removed.
func (p *pauses) forgetEnded(sources map[string]*source) {
	for key, ids := range p.ids {
		hasEnded := func(id string) bool { return sources[key] == nil || !slices.Contains(sources[key].paused, id) }
		p.set(key, slices.DeleteFunc(slices.Clone(ids), hasEnded))
	}
}
