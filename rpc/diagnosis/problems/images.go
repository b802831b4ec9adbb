package problems

import (
	"fmt"
	"slices"
	"strings"

	"waypoint/api/apppb"
	"waypoint/api/notifypb"
	"waypoint/api/outdatedpb"
	"waypoint/internal/amount"
)

// ImagesOutdated is the kind of problems that checkImages finds.
const ImagesOutdated Kind = "images-outdated"

// outdatedFor is how long an image may be outdated without a notice.
const outdatedFor = 30 * day

// checkImages finds the workspaces whose images have been outdated for long, unless their daily check is off.
func (s *scan) checkImages() {
	isOld := func(image *outdatedpb.Image) bool {
		return image.GetOutdatedSince() != nil && s.Now.Sub(image.GetOutdatedSince().AsTime()) >= outdatedFor
	}
	for _, project := range s.projects {
		for _, record := range project.GetImageRecords() {
			ref := &apppb.Ref{Project: project.GetName(), Workspace: record.GetWorkspace()}
			if !s.selects(ref) || !s.State.SeesWorkspace(ref.GetProject(), ref.GetWorkspace()) || record.GetDailyOff() {
				continue
			}
			var old []*outdatedpb.Image
			if slices.ContainsFunc(record.GetImages(), isOld) { // This spares most workspaces a look at their deployments.
				serving := s.State.Images(ref.GetProject(), ref.GetWorkspace()).GetImages()
				old = slices.DeleteFunc(serving, func(image *outdatedpb.Image) bool { return !isOld(image) })
			}
			s.reportImages(ref, old)
		}
	}
}

func (s *scan) reportImages(ref *apppb.Ref, old []*outdatedpb.Image) {
	key := keyOf(notifypb.TypeDeployment, "outdated", ref.GetProject(), ref.GetWorkspace())
	if len(old) == 0 {
		s.ended(key, "No image of "+AppName(ref)+" has been outdated for long", "")
		return
	}
	flags := fmt.Sprintf("-project=%s -workspace=%s", ref.GetProject(), ref.GetWorkspace())
	var details, remedies []string
	var next advice
	for _, image := range old {
		detail, remedy, step := describeOutdated(image, flags)
		if !slices.Contains(next.actions, step) {
			next.actions = append(next.actions, step)
		}
		if step == editSource {
			next = next.withRemedy() // Only the remedy says what to edit.
		}
		details = append(details, detail)
		if !slices.Contains(remedies, remedy) {
			remedies = append(remedies, remedy)
		}
	}
	subject := named("project", ref.GetProject())
	subject.App = ref
	s.add(&Problem{
		Key:     key,
		Kind:    ImagesOutdated,
		Subject: subject,
		Title:   fmt.Sprintf("%s has %s outdated for %s", AppName(ref), amount.Count(len(old), "image"), amount.Span(outdatedFor)),
		Detail:  strings.Join(details, "; "),
		Impact:  fmt.Sprintf(`They may lack security fixes. To stay on them without this notice, run "waypoint outdated %s -daily=off".`, flags),
		Remedy:  strings.Join(remedies, "; "),
		advice:  next,
		Hold:    SlowGrace,
	})
}

// describeOutdated says what is newer than an image, and how to get that. The flags select its workspace.
func describeOutdated(image *outdatedpb.Image, flags string) (detail, remedy string, step action) {
	name, found := image.GetName(), image.GetFinding()
	switch {
	case image.HasNewerBase():
		return name + " is built from an old build of " + found.GetTag(),
			`set "pull" in the build's settings, and run: waypoint up`, editSource
	case found.HasNewerBuild():
		return name + " runs an old build of " + image.Title(), "waypoint update " + flags, updateImages
	case image.GetDatabase():
		return name + " runs " + image.GetTag() + ", which has a newer version",
			"change the image of the database block, and run: waypoint up", editSource
	}
	return name + " runs " + image.GetTag() + ", which has a newer version",
		"waypoint update -follow=minor " + flags, followVersions
}
