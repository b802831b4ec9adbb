package bucketpb

import (
	"io/fs"
	"path"
	"slices"
	"strconv"
	"strings"

	"google.golang.org/protobuf/proto"

	"waypoint/api/backuppb"
)

// The kinds of repositories. Each is a subfolder of a cluster's folder.
const (
	Volumes   = "volumes"
	Databases = "databases"
)

// Location says where the bucket is, for display: "s3://acme/waypoint". It is empty without settings.
func (x *Settings) Location() string {
	if x == nil {
		return ""
	}
	return x.GetStore().Location()
}

// Trial reports whether the cluster was restored beside the one that owns the bucket.
func (x *Settings) Trial() bool { return x.GetRestore().GetTrial() }

// Restoring reports whether the cluster is being restored from the bucket.
func (x *Settings) Restoring() bool {
	return x.GetRestore() != nil && x.GetRestore().GetEndedAt() == nil
}

// Writable reports whether the cluster has a bucket to which it may write.
func (x *Settings) Writable() bool { return x != nil && !x.Trial() }

// HasFolder reports whether a folder is the cluster's present one, or one of its earlier ones.
func (x *Settings) HasFolder(folder string) bool {
	return x != nil && (folder == x.GetFolder() || slices.Contains(x.GetEarlierFolders(), folder))
}

// Public returns a copy of the settings without the sealed secrets, and without what only the servers need.
func (x *Settings) Public() *Settings {
	if x == nil {
		return nil
	}
	public := proto.CloneOf(x)
	public.SealedSecrets = nil
	public.Abandoned = nil
	public.GatewayKeys = nil
	public.JournalTroubles = nil
	return public
}

// Place names a repository of restic or pgBackRest in the bucket.
type Place struct {
	Folder    string
	Kind      string // Volumes or Databases
	Project   string
	Workspace string
	Name      string // the name and the ID of the volume or the database
}

// Path returns the repository's path, relative to that of the cluster's store.
func (p Place) Path() string { return path.Join(p.Folder, p.Kind, p.Project, p.Workspace, p.Name) }

// ParsePlace returns the repository at a path in a bucket. Root is the path of the cluster's store.
func ParsePlace(root, name string) (Place, bool) {
	const depth = 5
	if root != "" {
		root += "/"
	}
	relative, isInside := strings.CutPrefix(name, root)
	parts := strings.Split(relative, "/")
	hasSpaceOrControl := strings.ContainsFunc(relative, func(r rune) bool { return r <= ' ' })
	if !isInside || len(parts) != depth || !fs.ValidPath(relative) || hasSpaceOrControl {
		return Place{}, false
	}
	place := Place{Folder: parts[0], Kind: parts[1], Project: parts[2], Workspace: parts[3], Name: parts[4]}
	return place, place.Kind == Volumes || place.Kind == Databases
}

// Repository returns the store of a repository in the cluster's own folder, as the state keeps it.
func (x *Settings) Repository(kind, project, workspace, name string) *backuppb.Store {
	place := Place{Folder: x.GetFolder(), Kind: kind, Project: project, Workspace: workspace, Name: name}
	return &backuppb.Store{
		Gateway: true,
		Bucket:  x.GetStore().GetBucket(),
		Path:    x.PresentPath(path.Join(x.GetStore().GetPath(), place.Path())),
	}
}

// FirstPath returns the path of the first repository of a volume or a database, given the path of any of them. The
// first one ends with an ID, and each later one adds a dot and its number.
func FirstPath(repository string) string {
	extension := path.Ext(repository)
	if _, err := strconv.ParseUint(strings.TrimPrefix(extension, "."), 10, 32); err != nil {
		return repository
	}
	return strings.TrimSuffix(repository, extension)
}

// PresentPath is like FirstPath, for the repository that gets the next backups.
func (x *Settings) PresentPath(repository string) string {
	first := FirstPath(repository)
	if abandoned := x.GetAbandoned()[first]; abandoned > 0 {
		return first + "." + strconv.Itoa(int(abandoned)+1)
	}
	return first
}

// PlaceOf is the inverse of Repository. It also accepts the repositories in earlier folders.
func (x *Settings) PlaceOf(store *backuppb.Store) (Place, bool) {
	place, isRepository := ParsePlace(x.GetStore().GetPath(), store.GetPath())
	isInBucket := store.GetGateway() && store.GetBucket() == x.GetStore().GetBucket()
	return place, isRepository && isInBucket && x.HasFolder(place.Folder)
}
