package image_test

import (
	"context"
	"errors"
	"io"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"google.golang.org/grpc"

	"waypoint/api/authpb"
	"waypoint/api/imagepb"
	"waypoint/errs"
	"waypoint/internal/ids"
	"waypoint/internal/wait"
	"waypoint/rpc/image"
	"waypoint/rpc/rpctest"
	"waypoint/test/must"
)

var digest = "sha256:" + strings.Repeat("0", 64)

// start starts nodes that share a state, and returns for each the API as a runner sees it.
func start(t *testing.T, n int) []imagepb.ImageServiceClient {
	t.Helper()
	f := rpctest.New(t)
	_, token := f.Token(authpb.TokenKind_TOKEN_KIND_RUNNER, "r")
	servers, nodes := map[string]*rpctest.Server{}, make([]string, n)
	var clients []imagepb.ImageServiceClient
	for i := range n {
		if nodes[i] = f.NodeID; i > 0 {
			nodes[i] = ids.New()
			servers[nodes[0]].DialNode(nodes[i]) // makes it a member
		}
		peer := func(id string) (grpc.ClientConnInterface, error) { return servers[id].DialNode(nodes[i]), nil }
		servers[nodes[i]] = f.Serve(image.New(image.Config{
			State: f.State(), NodeID: nodes[i], Peer: peer, Logger: hclog.NewNullLogger(), Silence: 2 * time.Second, Patience: 50 * time.Millisecond,
		}))
		clients = append(clients, imagepb.NewImageServiceClient(servers[nodes[i]].Dial(token)))
	}
	return clients
}

// offer opens a stream of a registry, and answers requests until answer returns false.
func offer(t *testing.T, api imagepb.ImageServiceClient, first *imagepb.Offer, answer func(*imagepb.Request, func(*imagepb.Offer)) bool) {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	stream, err := api.Provide(ctx)
	if err == nil {
		err = stream.Send(first)
	}
	must.NoError(t, err)
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		defer cancel()
		for {
			req, err := stream.Recv()
			if err != nil || !answer(req, func(o *imagepb.Offer) { _ = stream.Send(o) }) {
				return
			}
		}
	}()
	t.Cleanup(func() { cancel(); <-ended })
}

func sends(text string) func(*imagepb.Request, func(*imagepb.Offer)) bool {
	return func(req *imagepb.Request, send func(*imagepb.Offer)) bool {
		send(&imagepb.Offer{Part: &imagepb.Part{Size: uint64(len(text))}})
		send(&imagepb.Offer{Part: &imagepb.Part{Data: []byte(text[req.GetOffset():])}})
		send(&imagepb.Offer{End: true})
		return true
	}
}

func lacks(_ *imagepb.Request, send func(*imagepb.Offer)) bool {
	send(&imagepb.Offer{End: true, Error: errs.ToProto(errs.New(errs.NotFound, "not here"))})
	return true
}

func get(t *testing.T, api imagepb.ImageServiceClient, req *imagepb.Request) (string, error) {
	t.Helper()
	stream, err := api.Get(t.Context(), req)
	if err != nil {
		return "", err
	}
	for text := ""; ; {
		part, err := stream.Recv()
		if errors.Is(err, io.EOF) {
			return text, nil
		}
		if err != nil {
			return text, errs.FromStatus(err)
		}
		text += string(part.GetData())
	}
}

// found waits until a blob can be had: registries connect in the background.
func found(t *testing.T, api imagepb.ImageServiceClient, want string) {
	t.Helper()
	wait.For(t, 10*time.Second, "the blob "+want, func() bool {
		got, err := get(t, api, &imagepb.Request{Digest: digest, Registry: "me"})
		return got == want && err == nil
	})
}

func TestBlobsComeFromAnyRegistry(t *testing.T) {
	nodes := start(t, 3)
	if _, err := get(t, nodes[0], &imagepb.Request{Digest: digest}); !errs.Is(err, errs.NotFound) {
		t.Errorf("without registries: %v", err)
	}
	offer(t, nodes[0], &imagepb.Offer{Registry: "empty"}, lacks)
	offer(t, nodes[0], &imagepb.Offer{Registry: "copies", Copies: true}, sends("copy"))
	offer(t, nodes[2], &imagepb.Offer{Registry: "full"}, sends("content"))
	for _, node := range nodes {
		found(t, node, "content")
	}
	if got, err := get(t, nodes[1], &imagepb.Request{Digest: digest, Offset: 3}); got != "tent" || err != nil {
		t.Errorf("the rest is %q, %v", got, err)
	}
	if _, err := get(t, nodes[1], &imagepb.Request{Digest: digest, Registry: "full"}); !errs.Is(err, errs.NotFound) {
		t.Errorf("a registry was asked for what it lacks itself: %v", err)
	}
	if _, err := get(t, nodes[0], &imagepb.Request{Digest: "latest"}); !errs.Is(err, errs.Invalid) {
		t.Errorf("a tag: %v", err)
	}
}

func TestSilentRegistryDelaysNobody(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nodes := start(t, 1)
		asked := make(chan struct{}, 100)
		silent := func(*imagepb.Request, func(*imagepb.Offer)) bool { asked <- struct{}{}; return true }
		offer(t, nodes[0], &imagepb.Offer{Registry: "silent"}, silent)
		if _, err := get(t, nodes[0], &imagepb.Request{Digest: digest}); !errs.Is(err, errs.Conflict) && !errs.Is(err, errs.NotFound) {
			t.Errorf("only a silent registry: %v", err)
		}
		for range 4 {
			offer(t, nodes[0], &imagepb.Offer{Registry: "silent"}, silent)
		}
		offer(t, nodes[0], &imagepb.Offer{Registry: "full"}, sends("content"))
		found(t, nodes[0], "content")
	})
}

func TestStreamsOfRegistriesAreBounded(t *testing.T) {
	nodes := start(t, 1)
	open := func(registry string) error {
		stream, err := nodes[0].Provide(t.Context())
		if err == nil {
			err = stream.Send(&imagepb.Offer{Registry: registry})
		}
		if err != nil {
			return err
		}
		_, err = stream.Recv()
		return errs.FromStatus(err)
	}
	if err := open(""); !errs.Is(err, errs.Invalid) {
		t.Errorf("without an ID: %v", err)
	}
	for range 32 {
		offer(t, nodes[0], &imagepb.Offer{Registry: "greedy"}, lacks)
	}
	refused := make(chan error, 40)
	for range 40 {
		go func() { refused <- open("greedy") }()
	}
	if err := <-refused; !errs.Is(err, errs.Exhausted) {
		t.Errorf("one more: %v", err)
	}
	offer(t, nodes[0], &imagepb.Offer{Registry: "full"}, sends("content"))
	found(t, nodes[0], "content")
}
