package procedure

import (
	"context"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"waypoint/machine/admin/programs"
	"waypoint/machine/admin/setup"
	"waypoint/test/must"
)

// upgradeTo returns the procedure that installs the new release.
func upgradeTo(t *testing.T) func(context.Context, *Session, *world) (*Result, error) {
	deb := filepath.Join(t.TempDir(), "waypoint.deb")
	must.NoError(t, os.WriteFile(deb, []byte("programs"), 0o600))
	source, err := programs.Open(deb)
	must.NoError(t, err)
	return func(ctx context.Context, s *Session, _ *world) (*Result, error) { return Upgrade(ctx, s, source, "") }
}

func TestUpgradeGoesOnAfterAnyFailure(t *testing.T) {
	add := func(name string, arrange func(*world), want string) {
		t.Run(name, scenario{arrange, upgradeTo(t), "^Upgrade to 0.3.1|buildx", []string{"upgraded [a0 b1 c2 d3]", want}}.check)
	}
	add("buildx is missing", func(w *world) { w.box("b").lacksBuildx = true }, "without buildx []")
	add("buildx cannot be installed", func(w *world) {
		w.box("b").lacksBuildx = true
		w.aptFails = true
	}, "todo [apt-get install docker-buildx]")
}

func TestUndoGoesOnAfterAnyFailure(t *testing.T) {
	run := func(ctx context.Context, s *Session, _ *world) (*Result, error) { return UndoUpgrade(ctx, s, nil) }
	add := func(name string, upgraded ...string) {
		arrange := func(w *world) {
			for _, b := range w.boxes {
				b.previous, b.keptAt = "0.2.0", 1
			}
			for _, name := range upgraded {
				b := w.box(name)
				b.running, b.installed, b.previous, b.keptAt = newRelease, newRelease, oldRelease, 2
			}
		}
		t.Run(name, scenario{arrange, run, "^Go back to 0.3.0", []string{"old [a0 b1 c2 d3]"}}.check)
	}
	add("all were upgraded", "a", "b", "c", "d")
	add("the others still keep the release before", "b", "d")
}

func TestABadReleaseIsUndone(t *testing.T) {
	for flaw, want := range map[string]string{
		doesNotStart:     "failed on d: it has not started",
		crashesAsLeader:  "server b has stopped and started again",
		failsVisitors:    "failed on b: its server no longer serves https://shop.test/: status 500",
		doesNotReplicate: "failed on a: after 3m0s, a copy is behind",
		failsJobs:        "failed on d: its runner does not get through a job",
	} {
		run, home := upgradeTo(t), t.TempDir()
		synctest.Test(t, func(t *testing.T) {
			w := newWorld(t, home)
			w.flaw = flaw
			_, err := scenario{run: run}.attempt(w, fault{})
			if err == nil || !strings.Contains(err.Error(), want) || !strings.Contains(err.Error(), "The upgrade was undone") {
				t.Errorf("a release that %s gives %v, want it to be undone with %q", flaw, err, want)
			}

			end := w.describe(&Result{})
			for _, part := range []string{"old [a0 b1 c2 d3]", "running [a0 b1 c2 d3]", "drained []", "guarded []"} {
				if !strings.Contains(end, part) {
					t.Errorf("after a release that %s, %q is not in the end:\n%s", flaw, part, end)
				}
			}
		})
	}
}

func TestOlderProgramsAreRefusedBeforeAnyMachineIsAsked(t *testing.T) {
	w := newWorld(t, t.TempDir())
	run := func(ctx context.Context, s *Session, _ *world) (*Result, error) { return Upgrade(ctx, s, nil, "0.2.5") }
	_, err := scenario{run: run}.attempt(w, fault{})

	hasDialed := slices.ContainsFunc(w.steps, func(step string) bool { return strings.HasPrefix(step, "dial") })
	if err == nil || !strings.Contains(err.Error(), "0.2.5, which is older than 0.3.0") || hasDialed {
		t.Errorf("got %v after the steps %v, want a refusal without ssh", err, w.steps)
	}
}

func TestRemovalGoesOnAfterAnyFailure(t *testing.T) {
	add := func(name string, force bool, arrange func(*world), want ...string) {
		run := func(ctx context.Context, s *Session, _ *world) (*Result, error) { return Remove(ctx, s, "c", force) }
		t.Run(name, scenario{arrange, run, "^Remove c", append(want, "volume [a0]", "writer [b1]", "database [a0 b1 d3]")}.check)
	}
	add("on", false, func(*world) {}, "machines [a0 b1 d3]", "servers [a0 b1]", "running [a0 b1 d3]", "swarm [a0 b1 d3]",
		"context [a:9701 b:9701]")
	add("off", true, func(w *world) { w.switchOff("c") }, "servers [a0 b1]", "swarm [a0 b1 d3]")
	add("off, without a swarm", true, func(w *world) {
		w.switchOff("c")
		w.noSwarm = true
	}, "machines [a0 b1 d3]")
	add("another manager is needed", true, func(w *world) {
		w.box("d").member, w.box("d").serverUp = true, true
	}, "managers [a0 b1 d3]")
}

// replaceC replaces c with the newest box, whose server joins before the machine is registered.
func replaceC(ctx context.Context, s *Session, w *world) (*Result, error) {
	b := w.boxes[len(w.boxes)-1]
	add := func(ctx context.Context) (*setup.Result, error) {
		err := w.step(ctx, "add the server", func() error {
			w.forbid(w.box(b.name).listed && !b.listed, "adds a second machine with one name")
			b.member, b.serverUp, b.installed, b.running = true, true, oldRelease, oldRelease
			others := slices.DeleteFunc(w.remembered(), func(k setup.Known) bool { return k.Name == b.name })
			w.remember(append(others, setup.Known{Name: b.name, SSH: b.name}))
			return nil
		})
		if err != nil {
			return nil, err
		}
		return &setup.Result{Addrs: []string{b.name + ":9701"}}, w.step(ctx, "register", func() error {
			b.join(true)
			return nil
		})
	}
	return Replace(ctx, s, "c", b.name, false, func(context.Context, string) (Addition, error) { return add, nil })
}

func TestReplacementGoesOnAfterAnyFailure(t *testing.T) {
	add := func(name, successor string, off ...string) {
		arrange := func(w *world) {
			w.switchOff(off...)
			w.buy(successor)
		}
		id := successor + "4]"
		t.Run(name, scenario{arrange, replaceC, "^Replace c", []string{
			"machines [a0 b1 d3 " + id, "running [a0 b1 d3 " + id, "servers [a0 b1 " + id, "volume [" + id,
			"labeled [" + id, "writer [b1]", "database [a0 b1 d3]", "context [a:9701 b:9701 " + successor + ":9701]",
		}}.check)
	}
	add("on", "e")
	add("off", "e", "c")
	add("with the same name and address", "c", "c")
}

func TestRecoveryGoesOnAfterAnyFailure(t *testing.T) {
	add := func(name, lastManager string, o RecoverOptions, want ...string) {
		o.Destination = "a"
		o.Again = "the command with -accept-loss"
		run := func(ctx context.Context, s *Session, _ *world) (*Result, error) { return Recover(ctx, s, o) }
		arrange := func(w *world) {
			w.switchOff("b", "c")
			w.box("a").role = worker
			w.box(lastManager).role = manager
		}
		want = append(want, "machines [a0 d3]", "servers [a0]", "swarm [a0 d3]", "volume [a0]", "database [a0 d3]", "context [a:9701]")
		t.Run(name, scenario{arrange, run, "^Give up b, c, and|^Bring these sites back", want}.check)
	}
	add("it manages the swarm", "a", RecoverOptions{},
		"managers [a0]", "writer [c2]", "redeployed false", "todo [the command with -accept-loss]")
	add("a worker manages the swarm", "d", RecoverOptions{IsAsked: true}, "managers [d3]", "writer [a0]", "redeployed true")
	add("no manager is left", "b", RecoverOptions{AcceptLoss: true}, "managers [a0]", "writer [a0]", "redeployed true")
}
