package command

import (
	"errors"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"google.golang.org/grpc"

	"waypoint/api/uploadpb"
	"waypoint/command/cli"
	"waypoint/errs"
	"waypoint/internal/upload"
	"waypoint/test/clitest"
	"waypoint/test/must"
)

// folderID is the ID of every folder that the fake cluster takes.
const folderID = "0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef"

// takesFolders makes the fake cluster take folders, of which it has no file yet. It returns a
// channel with the paths of each one.
func takesFolders(f *clitest.Cluster, failures ...error) <-chan []string {
	taken := make(chan []string, 9)
	f.Streams["waypoint.upload.UploadService/Put"] = func(stream grpc.ServerStream) error {
		if len(failures) > 0 {
			err := failures[0]
			failures = failures[1:]
			return err
		}
		receive := func() (*uploadpb.PutRequest, error) {
			var request uploadpb.PutRequest
			return &request, stream.RecvMsg(&request)
		}
		files, err := upload.ReceiveManifest(receive)
		if err != nil {
			return err
		}
		var paths []string
		answer := &uploadpb.PutResponse{}
		for i, file := range files {
			paths = append(paths, file.GetPath())
			answer.Missing = append(answer.Missing, uint32(i))
		}
		if err := stream.SendMsg(answer); err != nil {
			return err
		}
		contents, err := upload.NewReader(func() ([]byte, error) {
			request, err := receive()
			return request.GetZstd(), err
		})
		for _, file := range files {
			err = errors.Join(err, upload.Copy(io.Discard, contents, file))
		}
		if err != nil {
			return err
		}
		taken <- paths
		return stream.SendMsg(&uploadpb.PutResponse{Id: folderID})
	}
	return taken
}

func TestRemoteJobGetsTheProjectsFolder(t *testing.T) {
	w, _ := ready(t)
	taken := takesFolders(w.Cluster, errs.New(errs.Unavailable, "node lost"), errs.New(errs.Exhausted, "no room"))
	w.WriteFile(".gitignore", "*.log\n")
	w.WriteFile("a.log", "")
	below := filepath.Join(w.Dir, "src")
	must.NoError(t, os.Mkdir(below, 0o700))
	w.WriteFile("src/main.go", "package main")
	w.Dir = below // the project's folder is above
	if code, _, stderr := w.Run("up", "-remote", "-detach"); code != 0 || !strings.Contains(stderr, "Sending 3 files (") {
		t.Errorf("exit code %d\n%s", code, stderr)
	}
	if got := <-taken; !slices.Equal(got, []string{".gitignore", "src/main.go", "waypoint.hcl"}) {
		t.Errorf("sent %v", got)
	}
	if got := submittedSpec(w); got.GetUploadId() != folderID || got.GetFolder() != "" {
		t.Errorf("submitted %v", got)
	}
	takesFolders(w.Cluster, slices.Repeat([]error{errs.New(errs.Exhausted, "the node has no room")}, sendTries)...)
	if code, _, stderr := w.Run("up", "-remote"); code != cli.ExitFailure || !strings.Contains(stderr, "send the project's folder: the node has no room") {
		t.Errorf("exit code %d\n%s", code, stderr)
	}
}

func TestAppsOutsideOfTheFolderCannotBeSent(t *testing.T) {
	w, _ := ready(t)
	w.WriteFile("waypoint.hcl", "project = \"shop\"\napp \"web\" {\n  path = \"../web\"\n}\n")
	w.Fails(cli.ExitFailure, "outside of the project's folder", "up", "-remote")
}
