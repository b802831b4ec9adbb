package cluster

import (
	"context"
	"strings"
	"testing"

	"google.golang.org/protobuf/encoding/protowire"

	"waypoint/api/commandpb"
	"waypoint/api/versionpb"
	"waypoint/errs"
	"waypoint/internal/ids"
	"waypoint/test/must"
	"waypoint/version"
)

// versionService tells a node's build, as the service of a whole server does.
type versionService struct {
	versionpb.UnimplementedVersionServer
	build *versionpb.Build
}

func (s versionService) Get(context.Context, *versionpb.GetRequest) (*versionpb.GetResponse, error) {
	return &versionpb.GetResponse{Build: s.build}, nil
}

// release returns a build that claims to be a release, after the given one.
func release(name, previous string) *versionpb.Build {
	b := version.Build()
	b.Release, b.Previous = name, previous
	return b
}

// refusesToOpen checks that the node of a configuration cannot start with a build.
func refusesToOpen(t *testing.T, cfg Config, build *versionpb.Build, want string) {
	t.Helper()
	cfg.Build = build
	c, err := Open(t.Context(), cfg)
	if err == nil {
		t.Errorf("release %s started", build.GetRelease())
		if err := c.Close(); err != nil {
			t.Error(err)
		}
		return
	}
	if !errs.Is(err, errs.Conflict) || !strings.Contains(err.Error(), want) {
		t.Errorf("release %s: %v; it should say %q", build.GetRelease(), err, want)
	}
}

func TestANodeOpensTheDataOfEveryEarlierRelease(t *testing.T) {
	t.Parallel()
	cfg := config(t, "a")
	cfg.Build = release("5.1.2", "5.0")
	bootstrap(t, cfg)
	a := run(t, cfg).ready()
	a.stop()
	refusesToOpen(t, a.cfg, release("5.0.4", "4.9"), "run 5.1 or the release after it")
	a.cfg.Build = release("5.1.0", "5.0") // an older patch of the same release
	a = a.again().ready()
	a.stop()
	a.cfg.Build = release("6.1.0", "6.0") // It skips 6.0.
	a = a.again().ready()
	a.stop()
	refusesToOpen(t, a.cfg, release("5.1.2", "5.0"), "run 6.1 or the release after it")
}

func TestNoServerStaysTwoReleasesBehind(t *testing.T) {
	t.Parallel()
	cfg := config(t, "a")
	cfg.Build = release("5.1.0", "5.0")
	bootstrap(t, cfg)
	a := run(t, cfg).ready()
	next := config(t, "b")
	for build, want := range map[*versionpb.Build]string{
		release("6.1.0", "6.0"): "run 6.0 first",
		release("5.0.4", "4.9"): "run 5.1 or the release after it",
	} {
		next.Build = build
		if err := Join(t.Context(), next, a.joinToken(0)); !errs.Is(err, errs.Conflict) || !strings.Contains(err.Error(), want) {
			t.Errorf("join of release %s: %v; it should say %q", build.GetRelease(), err, want)
		}
	}
	next.Build = release("6.0.0", "5.1")
	must.NoError(t, Join(t.Context(), next, a.joinToken(0)))
	b := run(t, next).ready()
	b.stop()
	refusesToOpen(t, b.cfg, release("6.1.0", "6.0"), "the server at "+a.Self.GetAddr()+" is running release 5.1.0")
}

func TestStoppedServersSkipReleasesTogether(t *testing.T) {
	t.Parallel()
	cfg := config(t, "a")
	cfg.Build = release("5.1.0", "5.0")
	bootstrap(t, cfg)
	a := run(t, cfg).ready()
	next := config(t, "b")
	next.Build = cfg.Build
	must.NoError(t, Join(t.Context(), next, a.joinToken(0)))
	b := run(t, next).ready()
	a.apply("written by 5.1")
	b.stop()
	a.stop()

	a.cfg.Build = release("6.1.0", "6.0")
	b.cfg.Build = a.cfg.Build
	a = a.atHome() // The other server is stopped.
	b = b.atHome() // The other server is running, and was upgraded.
	if !a.ready().sees("written by 5.1") || !b.ready().sees("written by 5.1") {
		t.Error("a change of the older release is gone")
	}
}

func TestCommandsThatSomeServerMayNotKnowAreNotProposed(t *testing.T) {
	t.Parallel()
	a := first(t, "a")
	for _, m := range []*member{a, a.join("b")} {
		newer := &commandpb.Command{RequestId: ids.New(), TokenId: commandpb.NodeTokenID(m.Self.GetId())}
		newer.ProtoReflect().SetUnknown(protowire.AppendBytes(protowire.AppendTag(nil, 9999, protowire.BytesType), nil))
		result, err := m.Consensus.Apply(t.Context(), newer)
		if !errs.Is(err, errs.Unimplemented) {
			t.Errorf("%s: %v", m.cfg.Name, err)
		}
		if result != nil {
			t.Errorf("%s: the command is in the log: %v", m.cfg.Name, result)
		}
	}
}
