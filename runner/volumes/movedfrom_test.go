package volumes

import (
	"context"
	"io"
	"strings"
	"testing"

	"google.golang.org/grpc"

	"waypoint/api/copiespb"
	"waypoint/runner/projectfile"
)

// listedVolume is a cluster with one volume.
type listedVolume struct {
	copiespb.CopiesServiceClient
	volume *copiespb.Volume
}

func (o listedVolume) List(context.Context, *copiespb.ListRequest, ...grpc.CallOption) (*copiespb.ListResponse, error) {
	return &copiespb.ListResponse{Volumes: []*copiespb.Volume{o.volume}}, nil
}

func TestMovedFromNeedsAFinishedUpload(t *testing.T) {
	for _, test := range []struct {
		movedFrom               string
		awaitsUpload, isRefused bool
	}{
		{movedFrom: "/srv/data", awaitsUpload: true, isRefused: true},
		{movedFrom: "/srv/data"},
		{awaitsUpload: true},
	} {
		v := &copiespb.Volume{Name: "data", Options: &copiespb.Options{Copies: 1}, AwaitsUpload: test.awaitsUpload}
		copies := &Copies{
			API: listedVolume{volume: v}, Project: "shop", Output: io.Discard,
			Blocks: []projectfile.Volume{{Name: "data", MovedFrom: test.movedFrom}},
		}
		_, found, err := copies.Find(t.Context(), "data")
		namesCopy := err != nil && strings.Contains(err.Error(), "waypoint volume cp -project=shop /srv/data/. data:/")
		if found == test.isRefused || namesCopy != test.isRefused {
			t.Errorf("%+v: the volume is found: %v, with the error %v", test, found, err)
		}
	}
}
