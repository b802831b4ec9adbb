// Package manifest stores the state of a cluster in its bucket, and finds it again. It must not know what an archive
// or a keyring contains.
//
// A manifest is written after the objects that it names, and is deleted before them:
//
//	FOLDER/state/ID.snapshot
//	FOLDER/state/ID.keyring
//	FOLDER/manifests/ID.json
package manifest

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"path"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/encoding/protojson"

	"waypoint/api/checkpointpb"
	"waypoint/errs"
	"waypoint/internal/bucket"
	"waypoint/internal/ids"
)

// maxSize is the size in bytes of the largest manifest that is read.
const maxSize = 64 << 20

// Ref says where a manifest is. Both fields are ULIDs.
type Ref struct{ Folder, ID string }

// Name returns the name of the manifest's object.
func (r Ref) Name() string { return r.Folder + "/manifests/" + r.ID + ".json" }

func (r Ref) archive() string { return r.Folder + "/state/" + r.ID + ".snapshot" }

func (r Ref) keyring() string { return r.Folder + "/state/" + r.ID + ".keyring" }

// Time returns when the manifest was made.
func (r Ref) Time() time.Time {
	at, _ := ids.Time(r.ID) // List returns only valid IDs.
	return at.UTC()
}

// Write stores an archive, a keyring and then the manifest, in which it fills in their names and its signature.
func Write(
	ctx context.Context, c *bucket.Client, folder string, m *checkpointpb.Manifest, archive io.Reader, keyring []byte,
) error {
	ref := Ref{Folder: folder, ID: m.GetId()}
	m.Archive, m.Keyring = ref.archive(), ref.keyring()
	err := markNewKey(ctx, c, folder)
	if err == nil {
		m.ArchiveSha256, err = putHashed(ctx, c, m.GetArchive(), archive)
	}
	if err == nil {
		m.KeyringSha256, err = putHashed(ctx, c, m.GetKeyring(), bytes.NewReader(keyring))
	}
	if err != nil {
		return err
	}
	m.Signature = bucket.Signature(c.Secrets(), signed(ref, m))
	text, err := protojson.MarshalOptions{Multiline: true}.Marshal(m)
	if err != nil {
		return fmt.Errorf("encode the manifest: %w", err)
	}
	return c.Put(ctx, ref.Name(), bytes.NewReader(text))
}

func putHashed(ctx context.Context, c *bucket.Client, name string, content io.Reader) (string, error) {
	sum := sha256.New()
	err := c.Put(ctx, name, io.TeeReader(content, sum))
	return hex.EncodeToString(sum.Sum(nil)), err
}

// signed returns what the signature covers. Anybody who knows the public key can encrypt an object for the bucket.
func signed(ref Ref, m *checkpointpb.Manifest) []string {
	return []string{
		"manifest", ref.Folder, ref.ID, m.GetTakenAt().AsTime().Format(time.RFC3339Nano),
		m.GetArchive(), m.GetArchiveSha256(), m.GetKeyring(), m.GetKeyringSha256(),
	}
}

// IsSigned reports whether the client's present identity has signed a manifest. An earlier one may have leaked.
func IsSigned(c *bucket.Client, ref Ref, m *checkpointpb.Manifest) bool {
	return bucket.IsSignature(m.GetSignature(), c.Secrets(), signed(ref, m))
}

// Download copies an archive or a keyring. It fails unless that has the hash, which is empty for release 0.4.
func Download(ctx context.Context, c *bucket.Client, name, hash string, w io.Writer) error {
	object, err := c.Get(ctx, name)
	if err != nil {
		return err
	}
	defer object.Close()
	sum := sha256.New()
	if _, err := io.Copy(io.MultiWriter(w, sum), object); err != nil {
		return err
	}
	if hash != "" && hash != hex.EncodeToString(sum.Sum(nil)) {
		return errs.New(errs.Invalid, "%s is not the object that the cluster has written: somebody has replaced it", name)
	}
	return nil
}

// Read returns a manifest.
func Read(ctx context.Context, c *bucket.Client, ref Ref) (*checkpointpb.Manifest, error) {
	object, err := c.Get(ctx, ref.Name())
	if err != nil {
		return nil, err
	}
	defer object.Close()
	text, err := io.ReadAll(io.LimitReader(object, maxSize))
	if err != nil {
		return nil, err
	}
	m := &checkpointpb.Manifest{}
	if err := (protojson.UnmarshalOptions{DiscardUnknown: true}).Unmarshal(text, m); err != nil {
		return nil, errs.New(errs.Invalid, "%s does not describe a backup of a cluster's state: %w", ref.Name(), err)
	}
	if m.GetId() != ref.ID {
		return nil, errs.New(errs.Invalid, "%s is a copy of the description of backup %s", ref.Name(), m.GetId())
	}
	return m, nil
}

// Listing is what a client finds in the bucket.
type Listing struct {
	Refs    []Ref // of all folders that the client opens, the newest first
	Foreign int   // counts the folders with manifests that the client does not open
	// SupersededAt is when a cluster has replaced the client's identity. It is zero if none has.
	SupersededAt time.Time
}

// List looks at all folders.
func List(ctx context.Context, c *bucket.Client) (Listing, error) {
	folders, err := c.Folders(ctx, "")
	if err != nil {
		return Listing{}, err
	}
	var l Listing
	for _, folder := range slices.Backward(folders) {
		refs, err := ListFolder(ctx, c, folder)
		if err != nil {
			return Listing{}, err
		}
		// A damaged header looks like another key, so a single object does not decide.
		if len(refs) == 0 || !hasOtherKey(ctx, c, refs[0].Name()) || !hasOtherKey(ctx, c, refs[0].keyring()) {
			l.Refs = append(l.Refs, refs...)
			continue
		}
		l.Foreign++
		notice, err := readMark(ctx, c, folder+newKeyName)
		if err != nil {
			return Listing{}, err
		}
		if notice != nil {
			l.SupersededAt, _ = ids.Time(folder) // No cluster has written a folder with another name.
		}
	}
	slices.SortFunc(l.Refs, newestFirst)
	return l, nil
}

func hasOtherKey(ctx context.Context, c *bucket.Client, name string) bool {
	object, err := c.Get(ctx, name)
	if err == nil {
		_ = object.Close()
	}
	return errors.Is(err, bucket.ErrOtherKey)
}

// ListFolder returns the manifests of one folder, the newest first.
func ListFolder(ctx context.Context, c *bucket.Client, folder string) (refs []Ref, err error) {
	for object, err := range c.List(ctx, folder+"/manifests") {
		if err != nil {
			return nil, err
		}
		ref, isValid := refOf(folder, object.Name)
		if isValid && object.Name == ref.Name() {
			refs = append(refs, ref)
		}
	}
	slices.SortFunc(refs, newestFirst)
	return refs, nil
}

// refOf returns the manifest to which an object belongs.
func refOf(folder, name string) (ref Ref, isValid bool) {
	id, _, _ := strings.Cut(path.Base(name), ".")
	_, err := ids.Time(id)
	return Ref{Folder: folder, ID: id}, err == nil
}

func newestFirst(a, b Ref) int { return strings.Compare(b.ID, a.ID) }
