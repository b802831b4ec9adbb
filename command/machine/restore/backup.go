// Package restore brings a lost cluster back from its bucket. It finds and checks the saved state, makes the first
// state of the new cluster from it, and runs the jobs that restore the sites. It only reads the bucket.
//
// It must not know how machines are set up, nor how results are shown.
package restore

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"path/filepath"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"waypoint/api/bucketpb"
	"waypoint/api/checkpointpb"
	"waypoint/cluster"
	"waypoint/errs"
	"waypoint/fsm"
	"waypoint/fsm/state"
	"waypoint/fsm/state/archive"
	"waypoint/internal/bucket"
	"waypoint/internal/bucket/manifest"
	"waypoint/internal/bucket/recovery"
	"waypoint/internal/clock"
	"waypoint/internal/ids"
	"waypoint/machine/admin/setup"
	"waypoint/version"
)

// Options are the choices of the user.
type Options struct {
	Manifest string // the ID of a manifest; "" selects the newest
	Trial    bool
	Newest   bool     // restore databases to their newest change, also in sites with volumes
	Skip     []string // "PROJECT" or "PROJECT/WORKSPACE"
}

func isNamed(site *bucketpb.Site, name string) bool {
	return name == site.GetProject() || name == site.Name()
}

// whyNot says why a site is not restored, or returns "".
func (o Options) whyNot(site *bucketpb.Site) string {
	switch {
	case site.GetCheckpointId() == "":
		return "it has no backup"
	case slices.ContainsFunc(o.Skip, func(name string) bool { return isNamed(site, name) }):
		return "-skip leaves it out"
	}
	return ""
}

// Bucket is the bucket that a recovery file opens.
type Bucket struct {
	file      *recovery.File
	client    *bucket.Client
	manifests []manifest.Ref // at least one, the newest first
}

// Open lists the manifests of the cluster to which a recovery file belongs, and of those that were restored from it.
func Open(ctx context.Context, file *recovery.File) (*Bucket, error) {
	client, err := file.Client()
	if err != nil {
		return nil, err
	}
	refs, foreign, err := manifest.List(ctx, client)
	location := file.Store.Location()
	switch {
	case err != nil:
		return nil, fmt.Errorf("look for backups in %s: %w", location, err)
	case len(refs) == 0 && foreign > 0:
		return nil, errs.New(errs.NotFound, "the recovery file opens none of the backups in %s: "+
			"use the file of the cluster that has made them", location)
	case len(refs) == 0:
		return nil, errs.New(errs.NotFound, "%s has no backup of a cluster's state: check that this is the newest "+
			"recovery file, and undelete the objects if the bucket keeps versions", location)
	}
	return &Bucket{file: file, client: client, manifests: refs}, nil
}

// Has reports whether the bucket has manifests in one of the folders.
func (b *Bucket) Has(folders []string) bool {
	return slices.ContainsFunc(b.manifests, func(r manifest.Ref) bool { return slices.Contains(folders, r.Folder) })
}

// choose returns the index of the manifest with an ID, or else of the newest one.
func choose(refs []manifest.Ref, id string) (int, error) {
	if id != "" {
		at := slices.IndexFunc(refs, func(r manifest.Ref) bool { return r.ID == id })
		if at < 0 {
			return 0, errs.New(errs.NotFound, "the bucket has no backup %q of the cluster's state: the newest is %s",
				id, flagFor(refs[0]))
		}
		return at, nil
	}
	successor := slices.IndexFunc(refs, func(r manifest.Ref) bool { return r.Folder > refs[0].Folder })
	if successor >= 0 {
		return 0, errs.New(errs.Conflict, "a cluster went on making backups after another one was restored from it: "+
			"pass %s for the original, or %s for the restored one", flagFor(refs[0]), flagFor(refs[successor]))
	}
	return 0, nil
}

func flagFor(ref manifest.Ref) string {
	return fmt.Sprintf("-manifest=%s (%s UTC)", ref.ID, ref.Time().Format(time.DateTime))
}

// Backup is a saved state that was read completely. It must be closed.
type Backup struct {
	// Restore is what the new cluster records about its origin.
	Restore *bucketpb.Restore

	bucket   *Bucket
	archived *cluster.Archived
	files    []*os.File
	keyring  *os.File
}

// Load reads a manifest with its archive and its keyring. It never falls back to an older one.
func (b *Bucket) Load(ctx context.Context, options Options) (*Backup, error) {
	at, err := choose(b.manifests, options.Manifest)
	if err != nil {
		return nil, err
	}
	backup := &Backup{bucket: b}
	m, err := backup.read(ctx, b.manifests[at])
	if err != nil {
		backup.Close()
		err = fmt.Errorf("read backup %s of the cluster's state: %w", b.manifests[at].ID, err)
		if at+1 < len(b.manifests) && !errs.Is(err, errs.Unavailable) && ctx.Err() == nil {
			err = fmt.Errorf("%w\nNothing was changed. For the state before it, pass %s", err, flagFor(b.manifests[at+1]))
		}
		return nil, err
	}
	sites := backup.archived.Store.Read().SitesToRestore()
	for _, site := range sites {
		site.Problem = options.whyNot(site)
	}
	for _, name := range options.Skip {
		if !slices.ContainsFunc(sites, func(s *bucketpb.Site) bool { return isNamed(s, name) }) {
			backup.Close()
			return nil, errs.New(errs.NotFound, "-skip=%s: the backup has no such project or workspace", name)
		}
	}
	backup.Restore = &bucketpb.Restore{Trial: options.Trial, ManifestId: m.GetId(), StateAt: m.GetTakenAt(), Sites: sites}
	return backup, nil
}

func (b *Backup) read(ctx context.Context, ref manifest.Ref) (*checkpointpb.Manifest, error) {
	m, err := manifest.Read(ctx, b.bucket.client, ref)
	if err != nil {
		return nil, err
	}
	// The files stay open, but lose their names at once, so that a killed command leaves no keyring behind.
	dir, err := os.MkdirTemp("", "waypoint-restore-")
	if err != nil {
		return nil, err
	}
	defer os.RemoveAll(dir)
	saved, err := b.download(ctx, m.GetArchive(), dir)
	if err != nil {
		return nil, err
	}
	if b.keyring, err = b.download(ctx, m.GetKeyring(), dir); err != nil {
		return nil, err
	}
	if b.archived, err = cluster.LoadArchive(saved.Name(), b.keyring.Name(), version.Build()); err != nil {
		return nil, err
	}
	// The passwords of the repositories depend on their paths.
	was, is := b.archived.Store.Read().Bucket().Location(), b.bucket.file.Store.Location()
	if was != is {
		return nil, errs.New(errs.Invalid, "the backups were made in %s, and are now in %s: "+
			"give their bucket and their path the old names, in any store", was, is)
	}
	return m, nil
}

func (b *Backup) download(ctx context.Context, name, dir string) (*os.File, error) {
	object, err := b.bucket.client.Get(ctx, name)
	if err != nil {
		return nil, err
	}
	defer object.Close()
	file, err := os.Create(filepath.Join(dir, filepath.Base(name)))
	if err != nil {
		return nil, err
	}
	b.files = append(b.files, file)
	_, err = io.Copy(file, object)
	return file, err
}

// Close removes the temporary files.
func (b *Backup) Close() {
	if b.archived != nil {
		_ = b.archived.Close()
	}
	for _, file := range b.files {
		_ = file.Close()
	}
}

// Rebuild returns the first state of the new cluster. Call it once, and after Check.
func (b *Backup) Rebuild() (*setup.Restore, error) {
	store := b.archived.Store
	now := clock.Later(clock.Now(), b.Restore.GetStateAt().AsTime().Add(time.Millisecond))
	b.Restore.StartedAt = timestamppb.New(now)
	rebuild := fsm.Rebuild{Store: b.bucket.file.Store, Folder: ids.At(now), Restore: b.Restore}
	secrets, err := proto.Marshal(b.bucket.file.Secrets)
	if err == nil {
		rebuild.SealedSecrets, err = b.archived.Seal(secrets, state.BucketAAD())
	}
	if err == nil && b.Restore.GetTrial() {
		rebuild.Identity, err = b.archived.NewIdentity()
	}
	if err != nil {
		return nil, fmt.Errorf("make the keys of the new cluster: %w", err)
	}
	rebuild.Apply(store)

	file, err := os.CreateTemp("", "waypoint-restore-")
	if err != nil {
		return nil, err
	}
	b.files = append(b.files, file)
	err = errors.Join(os.Remove(file.Name()),
		archive.Write(file, store.Snapshot(), b.archived.About.GetTerm(), version.Build()))
	if err != nil {
		return nil, fmt.Errorf("write the state of the new cluster: %w", err)
	}
	r := &setup.Restore{
		Archive: io.NewSectionReader(file, 0, math.MaxInt64),
		Keyring: io.NewSectionReader(b.keyring, 0, math.MaxInt64),
		Release: version.Build().GetRelease(),
		CAs:     b.archived.CAs(),
	}
	r.SitesByArch, r.Data = b.needs()
	return r, nil
}
