package volumepb

import (
	"path"
	"strings"

	"google.golang.org/protobuf/proto"

	"waypoint/api/backuppb"
)

// DefaultImage is the official image of restic.
const DefaultImage = "restic/restic:0.18.1"

// On reports whether the volume is backed up by a schedule.
func (x *Backups) On() bool { return x != nil && !x.GetOff() }

// GoesToBucket reports whether the backups are on, and leave the cluster.
func (x *Backups) GoesToBucket() bool { return x.On() && x.GetSchedule().GetStore().GetBucket() != "" }

// IsDefault reports whether these are the backups in the cluster's bucket, which need no block.
func (x *Backups) IsDefault() bool { return x.GetId() == "" && x.GetSchedule().GetStore().GetGateway() }

// Public returns a copy without the sealed values.
func (x *Backups) Public() *Backups {
	if x == nil {
		return nil
	}
	public := proto.CloneOf(x)
	public.SealedKey, public.SealedPasswords = nil, nil
	return public
}

// Folder returns the name of the repository on keepers. A project that is made again has another
// password, and so another folder.
func (x *Backups) Folder() string {
	return strings.Join([]string{x.GetApp().GetProject(), x.GetApp().GetWorkspace(), x.GetSchedule().GetVolume(), x.GetId()}, "_")
}

// Repository returns a copy of the store with the path of restic's repository, or nil if keepers have the backups.
func (x *Backups) Repository() *backuppb.Store {
	store := proto.CloneOf(x.GetSchedule().GetStore())
	if store.GetBucket() == "" {
		return nil
	}
	if !x.IsDefault() {
		app := x.GetApp()
		store.Path = path.Join(store.GetPath(), "volumes", app.GetProject(), app.GetWorkspace(), x.GetSchedule().GetVolume())
	}
	return store
}

// URL returns restic's name for the repository in a bucket, or "" if keepers have the backups.
func (x *Backups) URL() string {
	store := x.Repository()
	if store == nil {
		return ""
	}
	return "s3:" + store.GetEndpoint() + "/" + path.Join(store.GetBucket(), store.GetPath())
}

// Location says where the newest backup is, or where the first will be: "s3://acme/shop", "n2, n3".
func (x *Backups) Location() string {
	store := x.GetSchedule().GetStore()
	if hosts := x.NewestKeepers(); store.GetBucket() == "" && len(hosts) > 0 {
		return strings.Join(hosts, ", ")
	}
	if x.IsDefault() {
		return "the cluster's bucket"
	}
	return store.Location()
}

// NewestKeepers returns the hosts that have the newest backup.
func (x *Backups) NewestKeepers() []string {
	var hosts []string
	for _, k := range x.GetKeepers() {
		if proto.Equal(k.GetBackedUpAt(), x.GetStatus().GetBackedUpAt()) {
			hosts = append(hosts, k.GetHost())
		}
	}
	return hosts
}
