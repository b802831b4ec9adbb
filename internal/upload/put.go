package upload

import (
	"context"
	"errors"
	"io"

	"waypoint/api/uploadpb"
	"waypoint/errs"
)

// Folder is a folder to send.
type Folder struct {
	Files []*uploadpb.File
	// Open returns the content of the file with this index.
	Open func(index int) (io.ReadCloser, error)
	// Sending, if set, is called before the contents of files are sent, with the number of the files and their total
	// size.
	Sending func(files int, bytes int64)
}

// Put sends a folder to a node and returns its ID. The error's kind is Unavailable if
// another try may succeed.
func Put(ctx context.Context, client uploadpb.UploadServiceClient, folder Folder) (id string, err error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stream, err := client.Put(ctx)
	if err != nil {
		return "", errs.FromStatus(err)
	}
	id, err = put(stream.Recv, stream.Send, folder)
	if errors.Is(err, io.EOF) { // the node has ended the stream, and says why
		for err = nil; err == nil; {
			_, err = stream.Recv()
		}
	}
	return id, errs.FromStatus(err)
}

func put(
	receive func() (*uploadpb.PutResponse, error), send func(*uploadpb.PutRequest) error, folder Folder,
) (id string, err error) {
	err = SendManifest(folder.Files, func(files []*uploadpb.File, complete bool) error {
		return send(&uploadpb.PutRequest{Files: files, Complete: complete})
	})
	if err != nil {
		return "", err
	}
	answer, err := receive()
	if err != nil {
		return "", err
	}
	if err := sendContents(send, folder, answer.GetMissing()); err != nil {
		return "", err
	}
	if answer, err = receive(); err != nil {
		return "", err
	}
	return answer.GetId(), nil
}

func sendContents(send func(*uploadpb.PutRequest) error, folder Folder, missing []uint32) error {
	size := int64(0)
	for _, index := range missing {
		if int(index) >= len(folder.Files) {
			return errs.New(errs.Internal, "the node asks for file %d of %d", index, len(folder.Files))
		}
		size += int64(folder.Files[index].GetSize())
	}
	if folder.Sending != nil && len(missing) > 0 {
		folder.Sending(len(missing), size)
	}
	w, err := NewWriter(func(zstd []byte) error { return send(&uploadpb.PutRequest{Zstd: zstd}) })
	if err != nil {
		return err
	}
	for _, index := range missing {
		if err := sendFile(w, folder, int(index)); err != nil {
			return err
		}
	}
	return w.Flush()
}

func sendFile(w io.Writer, folder Folder, index int) error {
	content, err := folder.Open(index)
	if err != nil {
		return err
	}
	defer content.Close()
	return Copy(w, content, folder.Files[index])
}
