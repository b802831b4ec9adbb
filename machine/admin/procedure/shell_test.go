package procedure

import (
	"context"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"sync"
	"time"

	"waypoint/api/machinepb"
	"waypoint/errs"
	"waypoint/machine/admin/scripts"
	"waypoint/machine/admin/setup"
)

// scriptNames returns the names of the scripts by their texts.
var scriptNames = sync.OnceValue(func() map[string]string {
	names := map[string]string{}
	paths, _ := filepath.Glob("../scripts/*.sh")
	for _, path := range paths {
		names[scripts.Text(filepath.Base(path))] = filepath.Base(path)
	}
	return names
})

// shell does to a box what the scripts do to a machine.
type shell struct {
	w *world
	b *box
}

func (w *world) dial(ctx context.Context, destination string) (setup.Shell, error) {
	s := &shell{w: w}
	return s, w.step(ctx, "dial "+destination, func() error {
		found := w.where(func(b *box) bool { return b.on && b.name == destination })
		if len(found) == 0 {
			return errs.New(errs.Unavailable, "no route to host")
		}
		s.b = found[0]
		return nil
	})
}

func (s *shell) Close() {}

func (s *shell) HostName(context.Context) (string, error) { return s.b.name, nil }

func (s *shell) Pipe(ctx context.Context, _ io.Reader, script string, args ...string) (string, error) {
	name := scriptNames()[script]
	var output string
	err := s.w.step(ctx, name+" on "+s.b.id, func() error {
		if name == "install-builder.sh" && s.w.aptFails {
			return errs.New(errs.NotFound, "no such package")
		}
		if name == "restart-units.sh" && s.b.installed == newRelease && s.w.flaw == doesNotStart {
			s.b.serverUp, s.b.runnerUp = false, false
			return errors.New("it has not started")
		}
		output = s.print(name, args)
		s.change(name, args)
		return nil
	})
	if err != nil {
		return "", err
	}
	return output, nil
}

// print returns the output of a script.
func (s *shell) print(script string, args []string) (output string) {
	b := s.b
	add := func(applies bool, text string) {
		if applies {
			output += text
		}
	}
	switch script {
	case "inspect.sh":
		output = fmt.Sprintf("name=%s\nid=%s\ncpu=x86_64\nfreeForPrograms=9000000\n", b.name, b.id) +
			"command=apt-get\ncommand=dpkg\ndocker=LoadState=loaded\nserverConfig=\nrunnerConfig=\n"
		add(b.installed != "", fmt.Sprintf("program=/usr/local/bin/waypoint\nbuild={\"release\": %q}\n", b.installed))
		add(b.serverUp, "server=ActiveState=active\n")
		add(b.runnerUp, "runner=UnitFileState=enabled\n")
		add(b.lacksBuildx, "dockerLacks=docker-buildx\n")
	case "inspect-data.sh":
		add(b.member, fmt.Sprintf(`node.json={"cluster_id": %q, "node_id": %q}`, clusterID, b.id))
	case "inspect-stage.sh":
		add(b.staged, fmt.Sprintf(`build={"release": %q}`, newRelease))
		add(b.installed != newRelease, "\ndiffers=yes")
	case "inspect-previous.sh":
		add(b.previous != "", fmt.Sprintf("build={\"release\": %q}\nkeptAt=%d", b.previous, b.keptAt))
	case "read-file.sh":
		output = b.files[args[0]]
	case "recover-server.sh":
		output = "{}"
	case "recover-swarm.sh":
		add(b.role != manager, "worker")
	}
	return output
}

// change has the effect of a script.
func (s *shell) change(script string, args []string) {
	w, b := s.w, s.b
	isDrained := b.drain.GetPhase() == machinepb.Drain_PHASE_DRAINED
	switch script {
	case "create-stage.sh", "remove-stage.sh":
		b.staged = false
	case "receive-program.sh":
		b.staged = true
	case "install-builder.sh":
		b.lacksBuildx = false
	case "keep-previous.sh":
		w.forbid(w.snapshots == 0, "begins without a snapshot")
		b.previous, b.keptAt = b.installed, len(w.steps)
	case "arm-guard.sh", "disarm-guard.sh":
		b.guarded = script == "arm-guard.sh"
	case "install-files.sh":
		w.forbid(b.previous != oldRelease || !b.guarded, "leaves no way back")
		b.installed = newRelease
	case "go-back.sh", "restart-units.sh":
		w.forbid(b.member && !isDrained, "restarts a server with clients")
		if script == "go-back.sh" {
			b.installed, b.guarded = b.previous, false
		}
		b.running, b.serverUp, b.runnerUp = b.installed, b.member, true
		b.boots++
	case "leave-swarm.sh":
		w.forbid(!isDrained || b == w.volume || b == w.writer, "takes out a machine with work or data")
		b.runnerUp = false
	case "stop-services.sh":
		w.forbid(!isDrained || b.member, "stops a machine that is needed")
		b.serverUp, b.runnerUp = false, false
	case "recover-server.sh":
		w.forbid(w.hasQuorum(), "recovers a cluster that works")
		b.files[args[2]] = args[3]
		w.runnersReturnAt = time.Now().Add(5 * time.Second)
		for _, other := range w.boxes {
			other.member = other == b
		}
	case "abandon-swarm.sh":
		managers := w.where(func(b *box) bool { return b.on && b.role == manager })
		w.forbid(len(managers) > 0, "gives up a swarm that has a manager")
	case "begin-new-swarm.sh":
		b.files[args[0]], b.files[args[1]], b.role = "marker", "drop-in", manager
	case "finish-new-swarm.sh":
		delete(b.files, args[1])
	case "remove-files.sh":
		for _, path := range args {
			delete(b.files, path)
		}
	}
}
