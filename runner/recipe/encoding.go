package recipe

import (
	"bytes"
	"compress/gzip"
	"errors"
	"io"

	"google.golang.org/protobuf/proto"

	"waypoint/api/recipepb"
	"waypoint/errs"
)

const (
	// version is that of new contents.
	version = 1
	// maxDecoded is the largest size of a content without compression, in bytes.
	maxDecoded = 2 << 20
)

// Encode returns a content as the cluster stores it. Equal contents give equal bytes.
func Encode(content *recipepb.Content) ([]byte, error) {
	plain, err := proto.MarshalOptions{Deterministic: true}.Marshal(content)
	if err != nil {
		return nil, errs.New(errs.Invalid, "encode the settings of the version: %w", err)
	}
	var encoded bytes.Buffer
	w := gzip.NewWriter(&encoded)
	_, err = w.Write(plain)
	if err := errors.Join(err, w.Close()); err != nil {
		return nil, errs.New(errs.Internal, "compress the settings of the version: %w", err)
	}
	if len(plain) > maxDecoded || encoded.Len() > recipepb.MaxContent {
		return nil, errs.New(errs.Exhausted, "its variables, files and pages have %d KiB, which is too much: "+
			"move some into the image", len(plain)>>10)
	}
	return encoded.Bytes(), nil
}

// Decode is the inverse of Encode. The error is errs.Unimplemented for the content of a newer release.
func Decode(encoded []byte) (*recipepb.Content, error) {
	r, err := gzip.NewReader(bytes.NewReader(encoded))
	if err != nil {
		return nil, errs.New(errs.Invalid, "decompress the settings of the version: %w", err)
	}
	plain, err := io.ReadAll(io.LimitReader(r, maxDecoded+1))
	if err != nil {
		return nil, errs.New(errs.Invalid, "decompress the settings of the version: %w", err)
	}
	if len(plain) > maxDecoded {
		return nil, errs.New(errs.Invalid, "the settings of the version have more than %d KiB", maxDecoded>>10)
	}
	content := &recipepb.Content{}
	if err := proto.Unmarshal(plain, content); err != nil {
		return nil, errs.New(errs.Invalid, "decode the settings of the version: %w", err)
	}
	if content.GetVersion() != version || content.GetPlatform() != "docker" {
		return nil, errs.New(errs.Unimplemented, "this runner cannot read format %d of a stored version for the platform %q: "+
			"upgrade it", content.GetVersion(), content.GetPlatform())
	}
	return content, nil
}
