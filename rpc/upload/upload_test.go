package upload_test

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"google.golang.org/grpc"

	"waypoint/api/commandpb"
	"waypoint/api/jobpb"
	"waypoint/api/uploadpb"
	"waypoint/errs"
	"waypoint/internal/ids"
	"waypoint/internal/upload"
	"waypoint/internal/upload/store"
	"waypoint/rpc/rpctest"
	rpcupload "waypoint/rpc/upload"
	"waypoint/test/must"
)

// node is one node of several that share a state.
type node struct {
	id     string
	dir    string
	server *rpctest.Server
	down   bool
}

func start(t *testing.T, n int) (*rpctest.Fixture, []*node) {
	t.Helper()
	f := rpctest.New(t)
	var nodes []*node
	for i := range n {
		this := &node{id: f.NodeID, dir: t.TempDir()}
		if i > 0 {
			this.id = ids.New()
			nodes[0].server.DialNode(this.id) // makes it a member
		}
		folders, err := store.Open(store.Config{Dir: this.dir, KeepFree: 1, InUse: func(string) bool { return false }})
		must.NoError(t, err)
		peer := func(id string) (grpc.ClientConnInterface, error) {
			for _, other := range nodes {
				if other.id == id && !other.down {
					return other.server.DialNode(this.id), nil
				}
			}
			return nil, errs.New(errs.Unavailable, "node %s is down", id)
		}
		this.server = f.Serve(rpcupload.New(rpcupload.Config{
			Folders: folders, State: f.Store, NodeID: this.id, Peer: peer, Logger: hclog.NewNullLogger(), Silence: time.Second,
		}))
		nodes = append(nodes, this)
	}
	return f, nodes
}

func (n *node) folders(t *testing.T) int {
	t.Helper()
	entries, err := os.ReadDir(n.dir)
	must.NoError(t, err)
	return len(entries)
}

func folderOf(contents ...string) upload.Folder {
	folder := upload.Folder{Open: func(i int) (io.ReadCloser, error) { return io.NopCloser(strings.NewReader(contents[i])), nil }}
	for i, content := range contents {
		sum := sha256.Sum256([]byte(content))
		folder.Files = append(folder.Files, &uploadpb.File{Path: strings.Repeat("f", i+1), Size: uint64(len(content)), Sha256: sum[:]})
	}
	return folder
}

func get(client uploadpb.UploadServiceClient, id string) (string, error) {
	stream, err := client.Get(context.Background(), &uploadpb.GetRequest{Id: id})
	if err != nil {
		return "", err
	}
	files, err := upload.ReceiveManifest(stream.Recv)
	if err != nil {
		return "", errs.FromStatus(err)
	}
	contents, err := upload.NewReader(func() ([]byte, error) {
		part, err := stream.Recv()
		return part.GetZstd(), err
	})
	if err != nil {
		return "", err
	}
	var all bytes.Buffer
	for _, f := range files {
		if err := upload.Copy(&all, contents, f); err != nil {
			return "", err
		}
	}
	return all.String(), nil
}

func TestFolderSurvivesTheLossOfAnyNode(t *testing.T) {
	f, nodes := start(t, 3)
	user := uploadpb.NewUploadServiceClient(nodes[0].server.Dial(f.User))
	id, err := upload.Put(t.Context(), user, folderOf("one ", "", "two"))
	must.NoError(t, err)
	var with, without []*node
	for _, n := range nodes {
		if n.folders(t) > 0 {
			with = append(with, n)
		} else {
			without = append(without, n)
		}
	}
	if len(with) != 2 || with[0] != nodes[0] {
		t.Fatalf("%d nodes have the folder, want that which got it and another one", len(with))
	}
	f.Do(&commandpb.Command_ProjectApply{ProjectApply: &commandpb.ProjectApply{Name: "shop"}})
	_, job := f.Job(&jobpb.Spec{Operation: jobpb.Operation_OPERATION_BUILD, Project: "shop", UploadId: id})
	elsewhere := uploadpb.NewUploadServiceClient(without[0].server.Dial(job))
	for _, lost := range with {
		lost.down = true
		if got, err := get(elsewhere, id); got != "one two" || err != nil {
			t.Errorf("without one of its nodes, the folder is %q, %v", got, err)
		}
		lost.down = false
	}
	if _, err := get(elsewhere, strings.Repeat("0", 64)); !errs.Is(err, errs.PermissionDenied) {
		t.Errorf("a folder that is not the job's: %v", err)
	}
	with[0].down, with[1].down = true, true
	if _, err := get(elsewhere, id); !errs.Is(err, errs.Unavailable) {
		t.Errorf("without both of its nodes: %v", err)
	}
}

func TestOnlyChangesAreSent(t *testing.T) {
	f, nodes := start(t, 2)
	user := uploadpb.NewUploadServiceClient(nodes[0].server.Dial(f.User))
	for _, c := range []struct {
		folder upload.Folder
		files  int
		size   int64
	}{{folderOf("one", "two"), 2, 6}, {folderOf("one", "three", "two"), 1, 5}, {folderOf("two"), 0, 0}} {
		files, size := 0, int64(0)
		c.folder.Sending = func(n int, bytes int64) { files, size = n, bytes }
		if _, err := upload.Put(t.Context(), user, c.folder); err != nil {
			t.Fatal(err)
		}
		if files != c.files || size != c.size {
			t.Errorf("sent %d files with %d bytes, want %d with %d", files, size, c.files, c.size)
		}
	}
}

func TestUploadWorksWithoutOtherNodes(t *testing.T) {
	f, nodes := start(t, 2)
	nodes[1].down = true
	user := uploadpb.NewUploadServiceClient(nodes[0].server.Dial(f.User))
	id, err := upload.Put(t.Context(), user, folderOf("text"))
	must.NoError(t, err)
	if got, err := get(user, id); got != "text" || err != nil {
		t.Errorf("%q, %v", got, err)
	}
}

func TestHostileUploads(t *testing.T) {
	f, nodes := start(t, 1)
	user := uploadpb.NewUploadServiceClient(nodes[0].server.Dial(f.User))
	t.Run("bad manifest", func(t *testing.T) {
		folder := folderOf("x")
		folder.Files[0].Path = "../x"
		if _, err := upload.Put(t.Context(), user, folder); !errs.Is(err, errs.Invalid) {
			t.Error(err)
		}
	})
	t.Run("content of another file", func(t *testing.T) {
		folder := folderOf("good")
		stream, err := user.Put(t.Context())
		must.NoError(t, err)
		w, err := upload.NewWriter(func(zstd []byte) error { return stream.Send(&uploadpb.PutRequest{Zstd: zstd}) })
		if err == nil {
			err = stream.Send(&uploadpb.PutRequest{Files: folder.Files, Complete: true})
		}
		if err == nil {
			_, err = io.WriteString(w, "evil")
		}
		if err = errors.Join(err, w.Flush()); err != nil {
			t.Fatal(err)
		}
		_, _ = stream.Recv()
		if _, err := stream.Recv(); !errs.Is(errs.FromStatus(err), errs.Conflict) {
			t.Error(err)
		}
	})
	t.Run("silence", func(t *testing.T) {
		for range 6 { // more than can be served at a time
			stream, err := user.Put(t.Context())
			must.NoError(t, err)
			defer func() {
				if _, err := stream.Recv(); !errs.Is(errs.FromStatus(err), errs.Unavailable) {
					t.Error(err)
				}
			}()
		}
		if _, err := upload.Put(t.Context(), user, folderOf("y")); err != nil {
			t.Errorf("beside silent clients: %v", err)
		}
	})
	if left, err := filepath.Glob(filepath.Join(nodes[0].dir, "tmp-*")); err != nil || len(left) > 0 {
		t.Errorf("left: %v, %v", left, err)
	}
}
