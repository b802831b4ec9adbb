//go:build linux

package faults

import (
	"context"
	"path/filepath"
	"slices"

	"waypoint/test/harness"
)

// upgrades is the fault that leaves nodes of two releases side by side for the next
// faults.
func upgrades() []fault {
	return []fault{{name: "upgrade", begin: upgradeNode, slow: true, alone: true}}
}

// upgradeNode restarts one node with the next release. When all nodes have it, that upgrade is
// finalized, and the release after it follows.
func upgradeNode(ctx context.Context, s *injection) (healFunc, error) {
	n := s.members()[0]
	for _, other := range s.members() {
		if s.upgraded[other.Bin] < s.upgraded[n.Bin] {
			n = other
		}
	}
	isEven := !slices.ContainsFunc(s.members(), func(other *harness.Node) bool { return other.Bin != n.Bin })
	if isEven {
		if _, err := s.cluster.Run(ctx, "operator", "upgrade", "finalize", "-auto-approve"); err != nil {
			return nil, err
		}
	}

	bin, err := s.buildRelease(s.upgraded[n.Bin] + 1)
	if err != nil {
		return nil, err
	}
	s.timeline.note("terminate %s for its upgrade to %s", n.Name, filepath.Base(bin))
	if err := terminate(ctx, n); err != nil {
		return nil, err
	}
	n.Bin = bin
	return func(ctx context.Context) error { return s.startAgain(ctx, n) }, nil
}

// buildRelease builds the n-th release after this one, once, and returns its folder.
func (w *testbed) buildRelease(n int) (string, error) {
	r := harness.LaterRelease(n)
	bin := filepath.Join(w.dir, "release "+r.Number)
	if w.upgraded[bin] == n {
		return bin, nil
	}
	if err := harness.BuildRelease(bin, "waypoint", r, buildTags()...); err != nil {
		return "", err
	}
	w.upgraded[bin] = n
	return bin, nil
}
