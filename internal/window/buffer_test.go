package window

import (
	"bytes"
	"math/rand/v2"
	"testing"
)

func TestBufferHoldsWhatIsNotDiscarded(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	var b Buffer
	var all []byte
	for range 500 {
		switch random.IntN(4) {
		case 0:
			data := make([]byte, random.IntN(3*MaxBlock))
			for i := range data {
				data[i] = byte(random.Uint32())
			}
			b.Write(data)
			all = append(all, data...)
		case 1:
			data := []byte{byte(random.Uint32())}
			b.Write(data)
			all = append(all, data...)
		case 2:
			to := b.Start() + uint64(random.IntN(b.Len()+1))
			if !b.Discard(to) || b.Start() != to {
				t.Fatalf("discarded to %d: the start is %d", to, b.Start())
			}
		case 3:
			at := b.Start() + uint64(random.IntN(b.Len()+1))
			got := b.At(at)
			if (len(got) == 0) != (at == b.End()) || len(got) > MaxBlock || !bytes.Equal(got, all[at:int(at)+len(got)]) {
				t.Fatalf("%d bytes at %d of %d to %d", len(got), at, b.Start(), b.End())
			}
		}
		if b.End() != uint64(len(all)) {
			t.Fatalf("the end is %d of %d", b.End(), len(all))
		}
	}
	b.Discard(b.End())
	if b.Len() != 0 || b.blocks != nil {
		t.Error("an empty buffer takes memory")
	}
}

func TestBytesOfABufferStayAsTheyWere(t *testing.T) {
	var b Buffer
	b.Write([]byte("abc"))
	held := b.At(0)
	_ = append(held, 'x')
	b.Write([]byte("def"))
	b.Discard(5)
	if string(held) != "abc" || string(b.At(5)) != "f" {
		t.Errorf("%q, %q", held, b.At(5))
	}
}
