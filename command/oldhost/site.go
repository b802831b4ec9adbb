// Package oldhost reads a Compose project that runs on another host, copies its files, and stops and starts its
// containers. It deletes nothing there. It must not know the cluster or its jobs.
package oldhost

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"
	"time"

	"waypoint/errs"
	"waypoint/machine/admin/ssh"
)

// label begins the names of the labels that Docker Compose sets.
const label = "com.docker.compose."

// Shell runs scripts as root on the old host. ssh.Conn implements it.
type Shell interface {
	Run(ctx context.Context, script string, args ...string) (string, error)
	Stream(ctx context.Context, stdin io.Reader, read func(io.Reader) error, script string, args ...string) error
}

// Site is a Compose project on the old host.
type Site struct {
	Shell   Shell
	Project string
}

var sourcePattern = regexp.MustCompile(`^(ssh://[^/]+)/([a-z0-9][a-z0-9_-]*)$`)

// ParseSource splits "ssh://USER@HOST/PROJECT".
func ParseSource(source string) (destination, project string, err error) {
	found := sourcePattern.FindStringSubmatch(source)
	if found == nil {
		return "", "", errs.New(errs.Invalid,
			`%q is no source: use ssh://USER@HOST/PROJECT, with a name that "docker compose ls" shows there`, source)
	}
	return found[1], found[2], ssh.CheckDestination(found[1])
}

// Lock keeps other commands from importing a project, until the caller closes the dialog or dies.
func Lock(ctx context.Context, conn *ssh.Conn, project string) (*ssh.Dialog, error) {
	const script = `exec 9>"/run/waypoint-import-$1.lock"; while read -r _; do flock -w 5 9 && echo yes || echo no; done`
	dialog, err := conn.Start(ctx, script, project)
	if err != nil {
		return nil, err
	}
	answer, err := dialog.Ask("")
	if err == nil && answer != "yes" {
		dialog.Close()
		return nil, errs.New(errs.Conflict, "another command is importing %s: wait until it has ended", project)
	}
	return dialog, err
}

// container has the needed parts of what "docker inspect" prints.
type container struct {
	ID, Image string
	Created   time.Time
	State     struct {
		Running   bool
		StartedAt time.Time
	}
	Mounts []mount
	Config struct {
		Image, User          string
		Env, Cmd, Entrypoint []string
		Labels               map[string]string
		ExposedPorts         map[string]struct{}
		Healthcheck          struct{ Test []string }
	}
}

type mount struct {
	Type, Name, Source, Destination string
	RW                              bool
}

func (c container) service() string { return c.Config.Labels[label+"service"] }

func (c container) shortID() string { return fmt.Sprintf("%.12s", c.ID) }

func (s Site) inspect(ctx context.Context, result any, kind string, names ...string) error {
	text, err := s.Shell.Run(ctx, `docker "$@"`, append([]string{kind, "inspect"}, names...)...)
	if err != nil {
		return fmt.Errorf("inspect %s %s: %w", kind, names[0], err)
	}
	return json.Unmarshal([]byte(text), result)
}

// containers returns the project's containers, oldest first. Docker Compose creates them in the order of dependencies.
func (s Site) containers(ctx context.Context) (all []container, err error) {
	ids, err := s.Shell.Run(ctx, `docker ps --all --quiet --filter "label=$1"`, label+"project="+s.Project)
	if err != nil {
		return nil, fmt.Errorf("list the containers: %w", err)
	}
	if ids == "" {
		const script = `docker ps --format '{{.Label "com.docker.compose.project"}}' | sort -u`
		others, _ := s.Shell.Run(ctx, script) // They only improve the message.
		return nil, errs.New(errs.NotFound, "the old host has no containers of the Compose project %s; its projects: %v",
			s.Project, strings.Fields(others))
	}
	err = s.inspect(ctx, &all, "container", strings.Fields(ids)...)
	slices.SortFunc(all, func(a, b container) int { return a.Created.Compare(b.Created) })
	return all, err
}

// Running returns the IDs of the project's containers that run.
func (s Site) Running(ctx context.Context) (ids []string, err error) {
	all, err := s.containers(ctx)
	for _, c := range all {
		if c.State.Running {
			ids = append(ids, c.shortID())
		}
	}
	return ids, err
}

// Stop stops containers, each within its own grace period.
func (s Site) Stop(ctx context.Context, ids []string) error {
	_, err := s.Shell.Run(ctx, `[ $# = 0 ] || docker stop "$@"`, ids...)
	return err
}

// Start starts containers in the given order.
func (s Site) Start(ctx context.Context, ids []string) error {
	_, err := s.Shell.Run(ctx, `[ $# = 0 ] || docker start "$@"`, ids...)
	return err
}

// KeepStopped keeps the next boot of the old host from starting stopped containers.
func (s Site) KeepStopped(ctx context.Context, ids []string) error {
	const script = `for id; do
		[ "$(docker inspect --format '{{.HostConfig.RestartPolicy.Name}}' "$id")" != always ] ||
			docker update --restart=unless-stopped "$id"
	done`
	_, err := s.Shell.Run(ctx, script, ids...)
	return err
}
