// Package pause pauses the apps of a workspace for the instant of a checkpoint. It uses Docker's API, because a swarm
// kills a task whose control group was frozen without its knowledge. Each pause ends by itself, also after a crash of
// this process. The package never resumes a container that somebody else has paused.
//
// It must not know volumes, nor what happens during the pause.
//
// Pause.hold and Pauser.Run ensure that a pause ends without any server or runner.
package pause

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/containerd/errdefs"
	"github.com/hashicorp/go-hclog"
	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/client"

	"waypoint/internal/task"
	"waypoint/machine/docker"
)

const (
	// Limit is the longest pause.
	Limit = 5 * time.Second
	// callLimit is for a call that pauses or resumes. Nothing else cancels such a call, since it would still take effect.
	callLimit = time.Minute
	// retryInterval is the time between two attempts to resume a container.
	retryInterval = time.Second
)

// Pauser pauses the containers of an engine. It is safe for concurrent use.
type Pauser struct {
	engine docker.Engine
	dir    string
	logger hclog.Logger

	orphans    sync.Map // has the IDs of the containers that an ended pause may have left paused
	hasOrphans chan struct{}
}

// New returns a Pauser. In dir, it keeps an empty file for each container that it may have paused. The files are not
// synced, because no pause outlasts a boot.
func New(engine docker.Engine, dir string, logger hclog.Logger) *Pauser {
	p := &Pauser{engine: engine, dir: dir, logger: logger, hasOrphans: make(chan struct{}, 1)}
	entries, _ := os.ReadDir(dir) // The first pause makes the directory.
	for _, entry := range entries {
		p.addOrphan(entry.Name())
	}
	return p
}

func (p *Pauser) addOrphan(id string) {
	p.orphans.Store(id, true)
	task.Wake(p.hasOrphans)
}

// Run resumes the containers that an earlier process or a failed call has left paused, until ctx ends.
func (p *Pauser) Run(ctx context.Context) error {
	for {
		select {
		case <-p.hasOrphans:
		case <-ctx.Done():
			return ctx.Err()
		}
		if err := p.resumeOrphans(ctx); err != nil {
			if !errors.Is(err, docker.ErrStopped) {
				p.logger.Warn("failed to resume apps after a checkpoint; retrying", "error", err)
			}
			_ = task.Sleep(ctx, retryInterval)
			task.Wake(p.hasOrphans)
		}
	}
}

func (p *Pauser) resumeOrphans(ctx context.Context) error {
	engine, err := p.engine.Connect()
	if err != nil {
		return err
	}
	defer engine.Close()
	ctx, cancel := context.WithTimeout(ctx, callLimit)
	defer cancel()
	var failures error
	for key := range p.orphans.Range {
		id := key.(string)
		found, err := engine.ContainerInspect(ctx, id, client.ContainerInspectOptions{})
		if err == nil && found.Container.State.Paused {
			_, err = engine.ContainerUnpause(ctx, id, client.ContainerUnpauseOptions{})
		}
		if err != nil && !errdefs.IsNotFound(err) {
			failures = errors.Join(failures, err)
			continue
		}
		p.orphans.Delete(id)
		p.forget(id)
	}
	return failures
}

// remember must succeed before a container is paused.
func (p *Pauser) remember(id string) error {
	if err := os.MkdirAll(p.dir, 0o700); err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(p.dir, id), nil, 0o600)
}

func (p *Pauser) forget(id string) {
	_ = os.Remove(filepath.Join(p.dir, id)) // Otherwise the next process finds that the container is not paused.
}

// Pause is the pause of one workspace.
type Pause struct {
	pauser  *Pauser
	engine  *client.Client // nil if there is no connection
	filters client.Filters
	began   time.Time
	held    map[string]bool // by the IDs of the containers that were running
	release context.CancelFunc
	holders task.WaitGroup

	mu      sync.Mutex
	failure error // the first reason why an app may have run
}

// Begin pauses the running apps of a workspace, but not the members of its databases. They resume when ctx ends, and
// after Limit. If some app cannot be paused, Verify says so. The caller must call Close.
func (p *Pauser) Begin(ctx context.Context, project, workspace string) *Pause {
	ctx, release := context.WithTimeout(ctx, Limit)
	labels := []string{"waypoint.project=" + project, "waypoint.workspace=" + workspace, "waypoint.deployment"}
	pause := &Pause{
		pauser:  p,
		filters: client.Filters{}.Add("label", labels...),
		began:   time.Now(),
		held:    map[string]bool{},
		release: release,
	}
	if err := pause.begin(ctx); err != nil {
		pause.fail(err)
	}
	return pause
}

func (p *Pause) begin(ctx context.Context) (err error) {
	p.engine, err = p.pauser.engine.Connect()
	if errors.Is(err, docker.ErrStopped) {
		return nil
	}
	if err != nil {
		return err
	}
	apps, err := p.apps(ctx)
	if err != nil {
		return err
	}
	tried := make(chan struct{}, len(apps))
	for _, c := range apps {
		if c.State != container.StateRunning {
			continue
		}
		p.held[c.ID] = true
		p.holders.Go(func() {
			if err := p.hold(ctx, c.ID, tried); err != nil {
				p.fail(fmt.Errorf("pause app %s: %w", c.Labels["waypoint.app"], err))
			}
		})
	}
	for range p.held {
		select {
		case <-tried:
		case <-ctx.Done():
			return errTooLong
		}
	}
	return nil
}

var errTooLong = fmt.Errorf("the pause for the backup took longer than %s", Limit)

// apps lists the containers of the workspace's apps, also those that do not run.
func (p *Pause) apps(ctx context.Context) (apps []container.Summary, err error) {
	listed, err := p.engine.ContainerList(ctx, client.ContainerListOptions{All: true, Filters: p.filters})
	if err != nil {
		return nil, fmt.Errorf("list the apps: %w", err)
	}
	for _, c := range listed.Items {
		if c.Labels["waypoint.database"] == "" {
			apps = append(apps, c)
		}
	}
	return apps, nil
}

// hold keeps a container paused until ctx ends. It signals once it has tried to pause the container.
func (p *Pause) hold(ctx context.Context, id string, tried chan<- struct{}) error {
	calls, cancel := context.WithTimeout(context.WithoutCancel(ctx), callLimit)
	defer cancel()
	if err := p.pauser.remember(id); err != nil {
		tried <- struct{}{}
		return err
	}
	_, err := p.engine.ContainerPause(calls, id, client.ContainerPauseOptions{})
	tried <- struct{}{}
	if errdefs.IsConflict(err) { // It has ended, or somebody else has paused it.
		p.pauser.forget(id)
		return err
	}
	if err == nil {
		<-ctx.Done()
		_, err = p.engine.ContainerUnpause(calls, id, client.ContainerUnpauseOptions{})
	}
	if err != nil {
		p.pauser.addOrphan(id)
		return err
	}
	p.pauser.forget(id)
	if errors.Is(ctx.Err(), context.DeadlineExceeded) {
		return errTooLong
	}
	return nil
}

func (p *Pause) fail(err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.failure == nil {
		p.failure = err
	}
}

// Resume ends the pause, and returns when the apps run again.
func (p *Pause) Resume() {
	p.release()
	p.holders.Wait()
}

// Verify ends the pause. It returns an error if an app may have run between the end of Begin and the call of Resume.
func (p *Pause) Verify(ctx context.Context) error {
	p.Resume()
	if p.failure != nil || p.engine == nil {
		return p.failure
	}
	apps, err := p.apps(ctx)
	if err != nil {
		return err
	}
	for _, c := range apps {
		if p.held[c.ID] {
			continue
		}
		// The list shows a container that is just starting as created. This call waits until the start has ended.
		found, err := p.engine.ContainerInspect(ctx, c.ID, client.ContainerInspectOptions{})
		if err != nil {
			return fmt.Errorf("inspect app %s: %w", c.Labels["waypoint.app"], err)
		}
		state := found.Container.State
		startedAt, _ := time.Parse(time.RFC3339Nano, state.StartedAt) // The zero time means never.
		if state.Status == container.StateRunning || startedAt.After(p.began) {
			return fmt.Errorf("an instance of app %s started during the pause", c.Labels["waypoint.app"])
		}
	}
	return nil
}

// Close ends the pause, and the connection to the engine.
func (p *Pause) Close() {
	p.Resume()
	if p.engine != nil {
		_ = p.engine.Close() // It only closes idle connections.
	}
}
