// Package recovery reads and writes the recovery file, which has all that opens a cluster's bucket. It must not know
// what the bucket contains.
package recovery

import (
	"cmp"
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"filippo.io/age"
	"google.golang.org/protobuf/proto"

	"waypoint/api/backuppb"
	"waypoint/api/bucketpb"
	"waypoint/errs"
	"waypoint/internal/atomicfile"
	"waypoint/internal/backup"
	"waypoint/internal/bucket"
	"waypoint/internal/ids"
	"waypoint/internal/statedir"
	"waypoint/internal/textfile"
)

const (
	// DefaultName is the name of the file unless the user chooses another.
	DefaultName = statedir.RecoveryFile

	format  = 1
	maxSize = 1 << 20 // bytes
)

// File is the content of a recovery file.
type File struct {
	Store   *backuppb.Store // has no key
	Secrets *bucketpb.Secrets
	// Folder is the cluster's folder when the file was written. Clusters that were restored since have later ones.
	Folder string
	// Signed is true if the cluster signed its manifests when the file was written.
	Signed bool
}

// Fetch asks a cluster for its recovery file.
func Fetch(ctx context.Context, api bucketpb.BucketServiceClient) (*File, error) {
	answer, err := api.GetRecovery(ctx, &bucketpb.GetRecoveryRequest{})
	if err != nil {
		return nil, fmt.Errorf("get the recovery file: %w", err)
	}
	settings := answer.GetSettings()
	return &File{Store: settings.GetStore(), Secrets: answer.GetSecrets(), Folder: settings.GetFolder(), Signed: settings.GetSigned()}, nil
}

// Read reads a recovery file. The error for a missing file wraps fs.ErrNotExist.
func Read(path string) (*File, error) {
	text, err := textfile.ReadFile(path, maxSize)
	if err != nil {
		return nil, errs.New(errs.Invalid, "read the recovery file: %w", err)
	}
	r := newReader(string(text))
	if !r.has("waypoint_recovery") && !r.has("identity") {
		return nil, errs.New(errs.Invalid, `%s is not a recovery file, as "waypoint backup setup" writes it`, path)
	}
	if r.number("waypoint_recovery") > format {
		return nil, errs.New(errs.Invalid, "the recovery file %s is from a newer release: upgrade this program", path)
	}
	f := &File{Store: readStore(r), Secrets: readSecrets(r), Folder: r.optional("folder"), Signed: r.raw("signed") == "true"}
	if r.damage != nil {
		return nil, errs.New(errs.Invalid, "in the recovery file %s, %w: correct it, or use another copy", path, r.damage)
	}
	return f, nil
}

// pemSpace is where a wrapped line can have lost the only spaces that a certificate has.
var pemSpace = regexp.MustCompile(`(-BEGIN|-END) *(CERTIFICATE-)`)

func readStore(r *reader) *backuppb.Store {
	isSet := func(text string) bool { return text != "" }
	store := &backuppb.Store{
		Endpoint: r.checked("endpoint", backup.ValidEndpoint, "is not like https://HOST or https://HOST:PORT"),
		Region:   r.checked("region", isSet, "is empty"),
		Bucket:   r.checked("bucket", isSet, "is empty"),
		Path:     r.required("path"),
	}
	store.Ca = pemSpace.ReplaceAllString(r.optional("ca"), "$1 $2")
	if store.GetCa() != "" && !x509.NewCertPool().AppendCertsFromPEM([]byte(store.GetCa())) {
		r.fail("ca", "has no whole certificate")
	}
	return store
}

func readSecrets(r *reader) *bucketpb.Secrets {
	identityIn := func(name, text string) string {
		identity := strings.ToUpper(strings.Join(strings.Fields(text), ""))
		if _, err := age.ParseX25519Identity(identity); err != nil {
			r.fail(name, "has a wrong or a missing character")
		}
		return identity
	}
	secrets := &bucketpb.Secrets{
		AccessKeyId:     r.required("access_key_id"),
		SecretAccessKey: r.required("secret_access_key"),
		Identity:        identityIn("identity", r.required("identity")),
	}
	identities, folders := r.list("earlier_identities"), r.list("replaced_in")
	if len(identities) != len(folders) {
		r.fail("earlier_identities", `has not as many lines as "replaced_in"`)
		return secrets
	}
	for i, text := range identities {
		if _, err := ids.Time(folders[i]); err != nil {
			r.fail("replaced_in", "has a wrong or a missing character")
		}
		earlier := &bucketpb.EarlierIdentity{Identity: identityIn("earlier_identities", text), NextFolder: folders[i]}
		secrets.Earlier = append(secrets.Earlier, earlier)
	}
	return secrets
}

func (f *File) document() document {
	d := document{
		About:           "This file opens and can delete all backups of a cluster.",
		Advice:          "Keep it secret, and outside of the cluster.",
		Usage:           "waypoint machine init HOST... -restore=FILE",
		Format:          format,
		Endpoint:        f.Store.GetEndpoint(),
		Region:          f.Store.GetRegion(),
		Bucket:          f.Store.GetBucket(),
		Path:            f.Store.GetPath(),
		Folder:          f.Folder,
		AccessKeyID:     f.Secrets.GetAccessKeyId(),
		SecretAccessKey: f.Secrets.GetSecretAccessKey(),
		Signed:          f.Signed,
		CA:              f.Store.GetCa(),
		Identity:        f.Secrets.GetIdentity(),
	}
	for _, earlier := range f.Secrets.GetEarlier() {
		d.EarlierIdentities = append(d.EarlierIdentities, earlier.GetIdentity())
		d.ReplacedIn = append(d.ReplacedIn, earlier.GetNextFolder())
	}
	return d
}

// Client returns a client that only reads the bucket.
func (f *File) Client() (*bucket.Client, error) { return bucket.New(f.Store, f.Secrets, "") }

// Encode returns the text of the file.
func (f *File) Encode() ([]byte, error) {
	text, err := f.document().encode()
	return append(text, '\n'), err
}

// Create writes a new file that only its owner can read. It fails with fs.ErrExist if the path is taken.
func (f *File) Create(path string) error {
	text, err := f.Encode()
	if err != nil {
		return err
	}
	file, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	_, err = file.Write(text)
	if err := cmp.Or(err, file.Sync(), file.Close()); err != nil {
		return errors.Join(err, os.Remove(path))
	}
	return atomicfile.SyncDir(filepath.Dir(path))
}

// CheckPath returns an error unless Save can use a path for the cluster whose present and earlier identities have
// these recipients.
func CheckPath(path string, recipients ...string) error {
	old, err := Read(path)
	isFree := errors.Is(err, fs.ErrNotExist)
	if !isFree && (err != nil || !slices.Contains(recipients, old.Recipients()[0])) {
		return errs.New(errs.AlreadyExists, "%s exists, and is not the recovery file of this cluster: "+
			"choose another name with -recovery-file", path)
	}
	probe, err := os.CreateTemp(filepath.Dir(path), ".waypoint-")
	if err != nil {
		return errs.New(errs.Invalid, "cannot write %s (%w): choose another place with -recovery-file",
			path, errors.Unwrap(err))
	}
	return errors.Join(probe.Close(), os.Remove(probe.Name()))
}

// Save is Create, except that the path may have an earlier file of the same cluster. If that file differs, it gets
// another name, which Save returns: it may be the only way to the backups in another bucket.
func (f *File) Save(path string) (earlier string, err error) {
	if err := CheckPath(path, f.Recipients()...); err != nil {
		return "", err
	}
	old, err := Read(path)
	if err != nil {
		return "", f.Create(path)
	}
	if proto.Equal(old.Store, f.Store) && proto.Equal(old.Secrets, f.Secrets) && old.Folder == f.Folder && old.Signed == f.Signed {
		return "", nil
	}
	for n := 1; err == nil; n++ {
		earlier = fmt.Sprintf("%s.%d", path, n)
		_, err = os.Lstat(earlier)
	}
	if err := os.Rename(path, earlier); err != nil {
		return "", err
	}
	if err := f.Create(path); err != nil {
		return "", fmt.Errorf("%w (the earlier file is now %s)", err, earlier)
	}
	return earlier, nil
}

// Recipients returns the public keys of the identities, first that of the present one.
func (f *File) Recipients() []string {
	list := []string{bucket.RecipientOf(f.Secrets.GetIdentity())}
	for _, earlier := range f.Secrets.GetEarlier() {
		list = append(list, bucket.RecipientOf(earlier.GetIdentity()))
	}
	return list
}
