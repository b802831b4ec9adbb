package imagecheck

import (
	"context"
	"crypto/sha256"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"waypoint/api/jobpb"
	"waypoint/api/outdatedpb"
)

// This file records what has become of builds.

// NoteTried records builds that the job tries or refuses, so that no weekly update takes them again. A rehearsal's
// step records nothing, because its fork is removed.
func (c *Check) NoteTried(ctx context.Context, builds ...*jobpb.Build) error {
	if c.job.Spec.IsStep() {
		return nil
	}
	request := &outdatedpb.ReportRequest{Fence: c.job.Fence, Trying: true, Tried: map[string]string{}}
	for _, build := range builds {
		if image := c.Workspace.Image(build.GetApp()); build.GetImage() == image.GetTag() {
			request.Findings = append(request.Findings, image.GetFinding())
		} else {
			request.Tried[build.GetApp()] = build.GetDigest()
		}
	}
	if _, err := c.api.Report(ctx, request); err != nil {
		return fmt.Errorf("record the builds that are tried: %w", err)
	}
	return nil
}

// Acquit undoes NoteTried, unless an earlier job had tried a build.
func (c *Check) Acquit(ctx context.Context, builds []*jobpb.Build) error {
	request := &outdatedpb.ReportRequest{Fence: c.job.Fence, Acquitted: map[string]string{}}
	for _, build := range builds {
		if !slices.Contains(c.Workspace.Image(build.GetApp()).GetTried(), build.GetDigest()) {
			request.Acquitted[build.GetApp()] = build.GetDigest()
		}
	}
	if _, err := c.api.Report(ctx, request); err != nil {
		return fmt.Errorf("record the builds that have not failed: %w", err)
	}
	return nil
}

// Proof is what is remembered of a rehearsal that has passed.
type Proof struct {
	// StartTime is how long the new versions have run in the fork until they have answered as before.
	StartTime time.Duration
}

// NoteRehearsed records that a rehearsal has proven some builds.
func (c *Check) NoteRehearsed(ctx context.Context, builds []*jobpb.Build, startTime time.Duration) error {
	c.Workspace.Rehearsed = c.fingerprint(builds) + " " + startTime.String()
	if _, err := c.api.Report(ctx, &outdatedpb.ReportRequest{Fence: c.job.Fence, Rehearsed: c.Workspace.Rehearsed}); err != nil {
		return fmt.Errorf("record the rehearsal: %w", err)
	}
	return nil
}

// ProofOf returns nil unless the last rehearsal that has passed had these builds, and the versions that serve now. One of
// release 0.6 has no time, and may have counted too early.
func (c *Check) ProofOf(builds []*jobpb.Build) *Proof {
	fingerprint, took, _ := strings.Cut(c.Workspace.GetRehearsed(), " ")
	startTime, err := time.ParseDuration(took)
	if err != nil || fingerprint != c.fingerprint(builds) {
		return nil
	}
	return &Proof{StartTime: startTime}
}

func (c *Check) fingerprint(builds []*jobpb.Build) string {
	hash, p := sha256.New(), Plan{Builds: builds}
	for _, app := range slices.Sorted(maps.Keys(c.Recipes)) {
		fmt.Fprintln(hash, c.Recipes[app].GetId(), p.Build(app).GetDigest())
	}
	return fmt.Sprintf("%x", hash.Sum(nil))
}
