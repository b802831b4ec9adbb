package runner_test

import (
	"strings"
	"testing"

	"github.com/klauspost/compress/zstd"

	"waypoint/internal/ids"
	"waypoint/internal/token"
	"waypoint/test/must"
)

func TestTokensInAnOutputAreStoredOnlySealed(t *testing.T) {
	b := newFixture(t)
	id, e := b.welcomed()
	f := b.job(id)
	e.next()
	text := token.New().Text(ids.New())
	encoder, err := zstd.NewWriter(nil)
	must.NoError(t, err)
	finish := finishOf(f)
	finish.GetFinish().OutputZstd = encoder.EncodeAll([]byte("TOKEN="+text+"\n"), nil)
	e.up <- finish
	if got := e.next().GetFinished(); got == nil || got.GetError() != "" {
		t.Fatalf("answer is %v", got)
	}

	decoder, err := zstd.NewReader(nil)
	must.NoError(t, err)
	defer decoder.Close()
	stored, err := decoder.DecodeAll(b.Store.Read().JobOutput(f.GetJobId()).GetZstd(), nil)
	if want := "TOKEN=" + text[:31] + strings.Repeat("*", 43) + "\n"; err != nil || string(stored) != want {
		t.Errorf("the state has %q, %v", stored, err)
	}
	found := false
	for aad, sealed := range b.Store.Read().Sealed() { // as the rotation of the root key finds them
		plain, _ := b.Keyring.Open(sealed, aad)
		found = found || string(plain) == text
	}
	if !found {
		t.Error("the token is not among the sealed values")
	}
}
