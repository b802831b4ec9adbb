package cluster_test

import (
	"bytes"
	"errors"
	"io"
	"testing"

	"waypoint/api/clusterpb"
	"waypoint/errs"
	"waypoint/test/must"
)

// receive returns what SaveSnapshot sends, and its error.
func receive(t *testing.T, client clusterpb.ClusterClient) ([]byte, error) {
	t.Helper()
	stream, err := client.SaveSnapshot(t.Context(), &clusterpb.SaveSnapshotRequest{})
	must.NoError(t, err)
	var all []byte
	for {
		part, err := stream.Recv()
		if errors.Is(err, io.EOF) {
			return all, nil
		}
		if err != nil {
			return all, errs.FromStatus(err)
		}
		all = append(all, part.GetData()...)
	}
}

func TestSnapshotIsSentWhole(t *testing.T) {
	c, f, server := start(t)
	want := bytes.Repeat([]byte("0123456789"), 50_000)
	c.archive = func(w io.Writer) error {
		_, err := w.Write(want[:7])
		if err == nil {
			_, err = w.Write(want[7:])
		}
		return err
	}
	if got, err := receive(t, clusterpb.NewClusterClient(server.Dial(f.User))); err != nil || !bytes.Equal(got, want) {
		t.Errorf("received %d of %d bytes, %v", len(got), len(want), err)
	}
}

func TestFewSnapshotsAreSentAtATime(t *testing.T) {
	c, f, server := start(t)
	client := clusterpb.NewClusterClient(server.Dial(f.User))
	begun, end := make(chan bool), make(chan bool)
	c.archive = func(io.Writer) error {
		begun <- true
		<-end
		return nil
	}
	answers := make(chan error)
	for range 2 {
		go func() {
			_, err := receive(t, client)
			answers <- err
		}()
		<-begun
	}
	if _, err := receive(t, client); !errs.Is(err, errs.Exhausted) {
		t.Errorf("a third one: %v", err)
	}
	close(end)
	for range 2 {
		if err := <-answers; err != nil {
			t.Error(err)
		}
	}
}
