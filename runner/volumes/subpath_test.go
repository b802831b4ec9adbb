package volumes

import (
	"context"
	"strings"
	"testing"

	"google.golang.org/grpc"

	"waypoint/api/copiespb"
	"waypoint/errs"
)

// oneVolume is a cluster whose writer shows a subpath a little after it was asked for, unless the cluster is old.
type oneVolume struct {
	copiespb.CopiesServiceClient
	isOld    bool
	subpaths []string
	looks    int // since a subpath was asked for
}

func (c *oneVolume) Get(context.Context, *copiespb.GetRequest, ...grpc.CallOption) (*copiespb.VolumeResponse, error) {
	holding := &copiespb.Holding{}
	for _, subpath := range c.subpaths {
		c.looks++
		if c.looks > 2 {
			holding.Subpaths = append(holding.Subpaths, &copiespb.Subpath{Path: subpath})
		}
	}
	return &copiespb.VolumeResponse{Volume: &copiespb.Volume{
		Phase: copiespb.Volume_PHASE_ACTIVE, Writer: "a", Subpaths: c.subpaths,
		Holders: []*copiespb.Holder{{Machine: "a", Holding: holding}},
	}}, nil
}

func (c *oneVolume) Provide(
	ctx context.Context, req *copiespb.ProvideRequest, _ ...grpc.CallOption,
) (*copiespb.VolumeResponse, error) {
	if !c.isOld {
		c.subpaths = req.GetSubpaths()
	}
	return c.Get(ctx, nil)
}

func TestOnlyUnconfinedJobsGoOnWithoutASafeSubpath(t *testing.T) {
	var output strings.Builder
	cluster := &oneVolume{isOld: true}
	copies := &Copies{API: cluster, Output: &output}
	if path, err := copies.Subpath(t.Context(), "ID", "db"); path != "" || err != nil || !strings.Contains(output.String(), "Warning") {
		t.Errorf("in an old cluster: %q, %v, %q", path, err, output.String())
	}
	copies.Confined = true
	if _, err := copies.Subpath(t.Context(), "ID", "db"); !errs.Is(err, errs.Conflict) {
		t.Errorf("confined in an old cluster: %v", err)
	}
	cluster.isOld = false
	if path, err := copies.Subpath(t.Context(), "ID", "db"); path != copiespb.PathOfSubpath("ID", "db") || err != nil || cluster.looks < 3 {
		t.Errorf("after %d looks: %q, %v", cluster.looks, path, err)
	}
}
