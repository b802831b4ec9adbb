package manifest

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"io"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"waypoint/api/bucketpb"
	"waypoint/errs"
	"waypoint/internal/bucket"
	"waypoint/internal/ids"
)

// This file has the two objects with which a folder says that it has taken the place of earlier ones.

// EveryWhileReplaced is the time between the manifests of a cluster that has seen the mark of a restored one. They tell
// that one about it.
const EveryWhileReplaced = 10 * time.Minute

const (
	// restoredName is the mark of a restored cluster. It tells the machines of the lost cluster, if they come back.
	restoredName = "/restored.json"
	// newKeyName tells the holders of earlier recovery files that the cluster has a new key.
	newKeyName = "/new-key.txt"
	newKeyText = "The cluster has got a new key for its backups. Earlier recovery files do not open this folder.\n"

	maxMark = 4 << 10 // bytes
)

type restoredMark struct {
	RestoredAt time.Time `json:"restoredAt"`
	Signature  string    `json:"signature"`
}

func (m restoredMark) signed(folder string) []string {
	return []string{"restored", folder, m.RestoredAt.UTC().Format(time.RFC3339Nano)}
}

// MarkRestored leaves the mark of a restored cluster in its folder, unless that has it.
func MarkRestored(ctx context.Context, c *bucket.Client, folder string, at time.Time) error {
	if _, err := c.Stat(ctx, folder+restoredName); !errs.Is(err, errs.NotFound) {
		return err
	}
	mark := restoredMark{RestoredAt: at}
	mark.Signature = bucket.Signature(c.Secrets(), mark.signed(folder))
	text, err := json.Marshal(mark)
	if err != nil {
		return err
	}
	return c.Put(ctx, folder+restoredName, bytes.NewReader(text))
}

// ClearRestored deletes that mark, if the folder has it.
func ClearRestored(ctx context.Context, c *bucket.Client, folder string) error {
	_, err := c.Stat(ctx, folder+restoredName) // In a bucket with versions, each deletion would add one.
	switch {
	case errs.Is(err, errs.NotFound):
		return nil
	case err != nil:
		return err
	}
	return c.Delete(ctx, folder+restoredName)
}

// FindSuccessor returns the newest cluster with a later folder whose mark the client's identity has signed, or nil.
func FindSuccessor(ctx context.Context, c *bucket.Client, after string) (*bucketpb.Successor, error) {
	folders, err := c.Folders(ctx, "")
	if err != nil {
		return nil, err
	}
	for _, folder := range slices.Backward(folders) {
		if _, err := ids.Time(folder); err != nil || folder <= after {
			continue
		}
		text, err := readMark(ctx, c, folder+restoredName)
		if err != nil {
			return nil, err
		}
		var mark restoredMark
		if json.Unmarshal(text, &mark) == nil && bucket.IsSignature(mark.Signature, c.Secrets(), mark.signed(folder)) {
			return &bucketpb.Successor{Folder: folder, RestoredAt: timestamppb.New(mark.RestoredAt)}, nil
		}
	}
	return nil, nil
}

// readMark returns nil for an object that is missing, or that the client cannot decrypt.
func readMark(ctx context.Context, c *bucket.Client, name string) (text []byte, err error) {
	object, err := c.Get(ctx, name)
	if err == nil {
		defer object.Close()
		text, err = io.ReadAll(io.LimitReader(object, maxMark))
	}
	if errs.Is(err, errs.NotFound) || errors.Is(err, bucket.ErrOtherKey) || errors.Is(err, bucket.ErrDamaged) {
		return nil, nil
	}
	return text, err
}

// markNewKey tells the earlier identities about a folder, if there are any.
func markNewKey(ctx context.Context, c *bucket.Client, folder string) error {
	if len(c.Secrets().GetEarlier()) == 0 {
		return nil
	}
	if _, err := c.Stat(ctx, folder+newKeyName); !errs.Is(err, errs.NotFound) {
		return err
	}
	return c.PutForEarlier(ctx, folder+newKeyName, strings.NewReader(newKeyText))
}
