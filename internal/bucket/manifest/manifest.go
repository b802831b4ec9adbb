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

// Write stores an archive, a keyring and then the manifest, in which it fills in their names.
func Write(
	ctx context.Context, c *bucket.Client, folder string, m *checkpointpb.Manifest, archive io.Reader, keyring []byte,
) error {
	ref := Ref{Folder: folder, ID: m.GetId()}
	m.Archive, m.Keyring = ref.archive(), ref.keyring()
	text, err := protojson.MarshalOptions{Multiline: true}.Marshal(m)
	if err != nil {
		return fmt.Errorf("encode the manifest: %w", err)
	}
	if err := c.Put(ctx, m.Archive, archive); err != nil {
		return err
	}
	if err := c.Put(ctx, m.Keyring, bytes.NewReader(keyring)); err != nil {
		return err
	}
	return c.Put(ctx, ref.Name(), bytes.NewReader(text))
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

// List returns the manifests of all folders that the client's identity opens, the newest first. It also returns the
// number of folders with the manifests of other clusters.
func List(ctx context.Context, c *bucket.Client) (all []Ref, foreign int, err error) {
	folders, err := c.Folders(ctx, "")
	if err != nil {
		return nil, 0, err
	}
	for _, folder := range folders {
		refs, err := listFolder(ctx, c, folder)
		if err != nil {
			return nil, 0, err
		}
		// A damaged header looks like another key, so a single object does not decide.
		if len(refs) > 0 && hasOtherKey(ctx, c, refs[0].Name()) && hasOtherKey(ctx, c, refs[0].keyring()) {
			foreign++
			continue
		}
		all = append(all, refs...)
	}
	slices.SortFunc(all, newestFirst)
	return all, foreign, nil
}

func hasOtherKey(ctx context.Context, c *bucket.Client, name string) bool {
	object, err := c.Get(ctx, name)
	if err == nil {
		_ = object.Close()
	}
	return errors.Is(err, bucket.ErrOtherKey)
}

// listFolder returns the manifests of one folder, the newest first.
func listFolder(ctx context.Context, c *bucket.Client, folder string) (refs []Ref, err error) {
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
