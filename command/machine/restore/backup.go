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
	"net/http"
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
	// AllowUnsigned takes a manifest without a valid signature, also if the recovery file expects one.
	AllowUnsigned bool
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
	at        time.Time      // zero for the present
	// superseded is the error for a file whose key the cluster has replaced, or nil.
	superseded error
}

// Open lists the manifests of the cluster to which a recovery file belongs, and of those that were restored from it. Unless
// the time is zero, it sees the bucket as that was then.
func Open(ctx context.Context, file *recovery.File, at time.Time) (*Bucket, error) {
	client, err := file.Client()
	if err != nil {
		return nil, err
	}
	location := file.Store.Location()
	if !at.IsZero() {
		client.Remote().ReadAsOf(map[string]time.Time{"": at})
	}
	found, err := manifest.List(ctx, client)
	status, _ := bucket.Refusal(err)
	if !at.IsZero() && (status == http.StatusNotImplemented || client.Versioning(ctx) == bucketpb.Versioning_VERSIONING_OFF) {
		return nil, errs.New(errs.Conflict, "%s keeps no versions, so it cannot be read as it was: leave out -at, "+
			"and choose an older state with -manifest", location)
	}
	b := &Bucket{file: file, client: client, manifests: found.Refs, at: at}
	if !found.SupersededAt.IsZero() {
		b.superseded = errs.New(errs.Conflict, `this recovery file is superseded: the cluster got a new key at %s UTC, so `+
			`use the file that "waypoint backup setup -new-key" has written`, found.SupersededAt.UTC().Format(time.DateTime))
	}
	switch {
	case err != nil:
		return nil, fmt.Errorf("look for backups in %s: %w", location, err)
	case len(found.Refs) > 0:
		return b, nil
	case b.superseded != nil:
		return nil, b.superseded
	case found.Foreign > 0:
		return nil, errs.New(errs.NotFound, "the recovery file opens none of the backups in %s: "+
			"use the file of the cluster that has made them", location)
	case !at.IsZero():
		return nil, errs.New(errs.NotFound, "%s had no backup of a cluster's state at %s UTC, or its versions have expired: "+
			"choose another time", location, at.UTC().Format(time.DateTime))
	}
	return nil, errs.New(errs.NotFound, "%s has no backup of a cluster's state: check that this is the newest recovery "+
		"file; if the bucket keeps versions, add -at with a time before the objects were deleted", location)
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
	if b.superseded != nil && options.Manifest == "" {
		return nil, fmt.Errorf("%w\nFor the stale state from before that, pass %s", b.superseded, flagFor(b.manifests[0]))
	}
	at, err := choose(b.manifests, options.Manifest)
	if err != nil {
		return nil, err
	}
	backup := &Backup{bucket: b}
	m, err := manifest.Read(ctx, b.client, b.manifests[at])
	isUnsigned := err == nil && !manifest.IsSigned(b.client, b.manifests[at], m)
	if isUnsigned && b.file.Signed && !options.AllowUnsigned {
		return nil, b.errUnsigned(ctx, at)
	}
	if err == nil {
		err = backup.read(ctx, m)
	}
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
	backup.Restore.Unsigned = isUnsigned
	return backup, nil
}

// errUnsigned refuses the manifest with an index, and names the newest one that is signed.
func (b *Bucket) errUnsigned(ctx context.Context, index int) error {
	advice := ""
	for _, ref := range b.manifests {
		if m, err := manifest.Read(ctx, b.client, ref); err == nil && manifest.IsSigned(b.client, ref, m) {
			advice = "pass " + flagFor(ref) + " for the newest signed one, or "
			break
		}
	}
	return errs.New(errs.PermissionDenied, "backup %s of the cluster's state is not signed with the key of the recovery file. "+
		"It is from release 0.4 or from before a new key, or else somebody with the store's key has forged it: "+
		"%spass -allow-unsigned if you trust it", b.manifests[index].ID, advice)
}

// readAt returns the time as of which the bucket is read, or nil.
func (b *Bucket) readAt() *timestamppb.Timestamp {
	if b.at.IsZero() {
		return nil
	}
	return timestamppb.New(b.at)
}

func (b *Backup) read(ctx context.Context, m *checkpointpb.Manifest) error {
	// The files stay open, but lose their names at once, so that a killed command leaves no keyring behind.
	dir, err := os.MkdirTemp("", "waypoint-restore-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	saved, err := b.download(ctx, m.GetArchive(), m.GetArchiveSha256(), dir)
	if err != nil {
		return err
	}
	if b.keyring, err = b.download(ctx, m.GetKeyring(), m.GetKeyringSha256(), dir); err != nil {
		return err
	}
	if b.archived, err = cluster.LoadArchive(saved.Name(), b.keyring.Name(), version.Build()); err != nil {
		return err
	}
	// The passwords of the repositories depend on their paths.
	was, is := b.archived.Store.Read().Bucket().Location(), b.bucket.file.Store.Location()
	if was != is {
		return errs.New(errs.Invalid, "the backups were made in %s, and are now in %s: "+
			"give their bucket and their path the old names, in any store", was, is)
	}
	return nil
}

func (b *Backup) download(ctx context.Context, name, hash, dir string) (*os.File, error) {
	file, err := os.Create(filepath.Join(dir, filepath.Base(name)))
	if err != nil {
		return nil, err
	}
	b.files = append(b.files, file)
	return file, manifest.Download(ctx, b.bucket.client, name, hash, file)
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
	rebuild.Recipients, rebuild.ReadAt = b.bucket.file.Recipients(), b.bucket.readAt()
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
