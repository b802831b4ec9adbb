package upload

import (
	"errors"
	"io"

	"google.golang.org/protobuf/proto"

	"waypoint/api/uploadpb"
	"waypoint/errs"
)

// part is how many bytes of a manifest one message has, about.
const part = 1 << 20

// SendManifest sends a manifest in parts, the last of which is complete.
func SendManifest(files []*uploadpb.File, send func(files []*uploadpb.File, complete bool) error) error {
	size, first := 0, 0
	for i, f := range files {
		size += proto.Size(f)
		if size < part {
			continue
		}
		if err := send(files[first:i+1], false); err != nil {
			return err
		}
		size, first = 0, i+1
	}
	return send(files[first:], true)
}

// manifestPart is what PutRequest and GetResponse have in common.
type manifestPart interface {
	GetFiles() []*uploadpb.File
	GetComplete() bool
}

// ReceiveManifest returns the checked manifest that is sent in parts.
func ReceiveManifest[M manifestPart](receive func() (M, error)) ([]*uploadpb.File, error) {
	var files []*uploadpb.File
	for size := 0; ; {
		message, err := receive()
		if errors.Is(err, io.EOF) {
			return nil, errs.New(errs.Invalid, "the list of files ends before it is complete")
		}
		if err != nil {
			return nil, err
		}
		for _, f := range message.GetFiles() {
			size += proto.Size(f)
		}
		files = append(files, message.GetFiles()...)
		if size > maxManifest || len(files) > MaxFiles {
			return nil, errs.New(errs.Exhausted,
				"the folder has too many files: at most %d can be sent, with %d MiB of names",
				MaxFiles, maxManifest>>20)
		}
		if message.GetComplete() {
			return files, Check(files)
		}
		if len(message.GetFiles()) == 0 {
			return nil, errs.New(errs.Invalid, "a part of the list of files is empty")
		}
	}
}
