package tags

import (
	"context"
	"fmt"

	"waypoint/api/deploymentpb"
	"waypoint/api/recipepb"
	"waypoint/runner/plugin"
	"waypoint/runner/plugin/registry"
)

// Followed returns the newer tag to which updates have moved an app from the tag in its project file, or "". The storage is
// that of the app's last release, and may be nil. It outlasts a destroyed deployment, as the migrated data does.
//
// An app that no update has moved gets the tag of a serving one with the same tag in the file, because both may use the same
// data. It may be new, renamed, or have had no instances.
func Followed(storage *deploymentpb.Storage, serving []*recipepb.Recipe, inFile string) string {
	isIt := func(name string) bool { return inFile != "" && name != "" && registry.SameName(name, inFile) }
	if isIt(storage.GetFileImage()) {
		return storage.GetImage()
	}
	for _, r := range serving {
		if isIt(r.GetOrigin().GetFileName()) {
			return r.GetOrigin().GetName()
		}
	}
	return ""
}

// KeepFollowed returns the served build of a tag from Followed, or else pulls that tag. InFile is the origin that the
// project file gives the app.
func (t Tag) KeepFollowed(ctx context.Context, inFile *deploymentpb.Origin) (Choice, error) {
	fmt.Fprintf(t.Output, "keep %s, to which an update has moved %s; another tag in the project file ends that\n",
		t.Name, inFile.GetName())
	choice, err := t.Choose(ctx, plugin.PullMissing)
	if err != nil {
		return Choice{}, err
	}
	choice.Origin.FileName = inFile.GetName()
	choice.Origin.PullPolicy = inFile.GetPullPolicy()
	return choice, nil
}

// NoteFollowed records in the storage of a new deployment what Followed needs. The origin may be nil.
func NoteFollowed(storage *deploymentpb.Storage, origin *deploymentpb.Origin) {
	if origin.GetFileName() != "" {
		storage.FileImage = origin.GetFileName()
		storage.Image = origin.GetName()
	}
}

// OfBases returns the origin of an image that the project has built.
func OfBases(bases []plugin.Base) *deploymentpb.Origin {
	origin := &deploymentpb.Origin{}
	for _, base := range bases {
		origin.Bases = append(origin.Bases, &deploymentpb.Base{Name: base.Name, Digest: base.Digest})
	}
	return origin
}
