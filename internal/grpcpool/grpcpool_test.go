package grpcpool_test

import (
	"bytes"
	"math/rand/v2"
	"os"
	"testing"

	"google.golang.org/grpc/encoding"
	"google.golang.org/grpc/encoding/proto"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"waypoint/internal/grpcpool"
	"waypoint/test/must"
)

func TestMain(m *testing.M) {
	grpcpool.Install()
	os.Exit(m.Run())
}

func TestAMessageTakesAtMostTwiceItsSize(t *testing.T) {
	codec := encoding.GetCodecV2(proto.Name)
	random := rand.New(rand.NewPCG(1, 2))
	for range 200 {
		// The sizes lie on both sides of each power of two from 16 KiB to 1 MiB. Later messages reuse the buffers.
		size := 16<<10<<random.IntN(7) + random.IntN(16) - 8
		sent := &wrapperspb.BytesValue{Value: bytes.Repeat([]byte{byte(random.Int())}, size)}
		encoded, err := codec.Marshal(sent)
		must.NoError(t, err)
		if held := cap(encoded[0].ReadOnlyData()); held > 2*encoded.Len() {
			t.Fatalf("a message of %d bytes holds %d", encoded.Len(), held)
		}
		var received wrapperspb.BytesValue
		must.NoError(t, codec.Unmarshal(encoded, &received))
		encoded.Free()
		if !bytes.Equal(received.GetValue(), sent.GetValue()) {
			t.Fatalf("a message of %d bytes has changed", size)
		}
	}
}
