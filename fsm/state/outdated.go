package state

import (
	"cmp"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"waypoint/api/deploymentpb"
	"waypoint/api/outdatedpb"
	"waypoint/api/recipepb"
	"waypoint/api/runnerpb"
)

// ImageRecord returns a copy of what is stored about the images of a workspace. It is never nil.
func (tx *Tx) ImageRecord(project, workspace string) *outdatedpb.Workspace {
	for _, record := range tx.Project(project).GetImageRecords() {
		if record.GetWorkspace() == workspace {
			return proto.CloneOf(record)
		}
	}
	return &outdatedpb.Workspace{Project: project, Workspace: workspace}
}

// ListImages returns the images of the workspaces in which something serves. An empty name matches all, except for
// forks and previews.
func (tx *Tx) ListImages(project, workspace string) (list []*outdatedpb.Workspace) {
	for _, p := range tx.Projects() {
		if project != "" && project != p.GetName() {
			continue
		}
		for _, name := range tx.usedWorkspaces(p) {
			isSelected := name == workspace || (workspace == "" && !tx.IsDisposable(p.GetName(), name))
			if !isSelected {
				continue
			}
			if w := tx.Images(p.GetName(), name); len(w.GetImages()) > 0 {
				list = append(list, w)
			}
		}
	}
	return list
}

// Images compares the images that serve in a workspace now with the findings of the last check.
func (tx *Tx) Images(project, workspace string) *outdatedpb.Workspace {
	var images []*outdatedpb.Image
	serving := tx.DraftCheckpoint(project, workspace)
	for _, app := range serving.GetApps() {
		r := tx.Recipe(app.GetDeploymentId())
		images = append(images, &outdatedpb.Image{
			Name:   app.GetName(),
			Tag:    cmp.Or(r.GetOrigin().GetName(), r.GetSourceImage()),
			Digest: r.GetOrigin().GetDigest(),
			Note:   whySkipped(r, tx.Deployment(app.GetDeploymentId()).GetPlugin()),
			Follow: r.GetOrigin().GetFollow(),
			Bases:  r.GetOrigin().GetBases(),
		})
	}
	for _, db := range serving.GetDatabases() {
		spec := db.GetRecord().GetSpec()
		image := &outdatedpb.Image{Name: db.GetName(), Database: true, Tag: spec.GetBaseImage(), Digest: spec.GetBaseDigest()}
		if db.GetRecord().IsFormer() {
			image.Note = "Another database has replaced it."
		}
		if strings.Contains(image.GetTag(), "@") {
			image.Note = "Its image is pinned by a digest."
		}
		images = append(images, image)
	}
	w := tx.ImageRecord(project, workspace)
	for _, image := range images {
		stored := w.Image(image.GetName())
		if image.GetNote() != "" {
			image.State = outdatedpb.State_STATE_SKIPPED
			compareBases(image, stored)
			continue
		}
		if stored.GetFinding().GetDigest() == image.GetDigest() {
			image.OutdatedSince = stored.GetOutdatedSince()
		}
		image.Tried = stored.GetTried()
		if stored.GetFinding().GetTag() == image.GetTag() {
			image.Finding = stored.GetFinding()
			image.FirstSeenAt = stored.GetFirstSeenAt()
		}
		image.State, image.Note = compareBuilds(image)
	}
	w.Images = images
	return w
}

// compareBases adds the stored finding to an image that the project has built, if that is about one of its bases. The
// stored image may be nil.
func compareBases(image, stored *outdatedpb.Image) {
	found := stored.GetFinding()
	isChecked := func(base *deploymentpb.Base) bool {
		return base.GetName() == found.GetTag() && base.GetDigest() == found.GetDigest()
	}
	if !slices.ContainsFunc(image.GetBases(), isChecked) {
		return
	}
	image.Finding = found
	image.OutdatedSince = stored.GetOutdatedSince()
	if image.HasNewerBase() {
		image.Note = "It is built from " + found.GetTag() + `, which has a newer build: run "waypoint up".`
	}
}

// whySkipped says why an app follows no tag, or returns "". The recipe may be nil.
func whySkipped(r *recipepb.Recipe, platform string) string {
	origin := r.GetOrigin()
	switch {
	case r == nil && platform != "docker":
		return "It does not run in Docker."
	case r == nil:
		return `The origin of its image is not recorded yet: run "waypoint up" once.`
	case origin.GetName() == "":
		return "The project builds or pushes its image, or pins it by a digest."
	case origin.GetPullPolicy() == "never":
		return `Its pull_policy is "never".`
	case origin.GetDigest() == "":
		return "Its image is not from a registry."
	case r.GetScaled() && r.GetInstances() == 0:
		return "It is scaled to 0 instances."
	}
	return ""
}

// compareBuilds returns the state and the note of an image that follows a tag.
func compareBuilds(image *outdatedpb.Image) (outdatedpb.State, string) {
	found := image.GetFinding()
	switch {
	case found == nil:
		return outdatedpb.State_STATE_UNKNOWN, "It has not been checked yet."
	case found.GetError() != "":
		return outdatedpb.State_STATE_UNKNOWN, ""
	case image.GetDigest() == "":
		return outdatedpb.State_STATE_UNKNOWN, `Its build is not recorded: "waypoint up -force" records that of a pulled image.`
	case image.GetDigest() == found.GetNewestDigest():
		return outdatedpb.State_STATE_CURRENT, ""
	case image.GetDigest() != found.GetDigest():
		return outdatedpb.State_STATE_UNKNOWN, "It has changed since the last check."
	case found.GetSameBuild():
		return outdatedpb.State_STATE_CURRENT, ""
	case image.WasTried():
		return outdatedpb.State_STATE_OUTDATED, "The newest build has been tried before, so a weekly update skips it."
	}
	return outdatedpb.State_STATE_OUTDATED, ""
}

// KnowsFollowedTags reports whether a runner keeps the newer tag to which an update has moved an app.
func KnowsFollowedTags(runner *runnerpb.Runner) bool { return HasRelease(runner, "0.6") }
