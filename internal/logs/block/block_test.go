package block

import (
	"bytes"
	"context"
	"math"
	"testing"

	"google.golang.org/protobuf/proto"

	"waypoint/api/loghistorypb"
	"waypoint/api/logspb"
	"waypoint/test/must"
)

func readAll(codec *Codec, file []byte) (lines []*logspb.Line) {
	scanner, r := Scanner{Codec: codec}, bytes.NewReader(file)
	Walk(r, 0, r.Size(), func(h *loghistorypb.Header, offset int64) bool {
		if b, err := Read(r, h, offset); err == nil && scanner.Open(b) == nil {
			for scanner.Next() {
				lines = append(lines, scanner.Line())
			}
		}
		return true
	})
	return lines
}

// Lines come back as they were, and no damage to the file makes up others.
func FuzzFile(f *testing.F) {
	f.Add([]byte("paid"), int64(math.MinInt64), int32(-1), uint(3))
	f.Add([]byte{}, int64(1), int32(2), uint(100))
	f.Add(bytes.Repeat([]byte("long\xff"), 13_000), int64(math.MaxInt64), int32(1), uint(130))
	codec := NewCodec()
	f.Fuzz(func(t *testing.T, text []byte, time int64, source int32, at uint) {
		text = text[:min(len(text), 64<<10)]
		want := []*logspb.Line{
			{Seq: 1, Time: 5, Data: text, Partial: true}, {Seq: 2, Time: time, Source: logspb.Source(source), Data: text},
			{Seq: 3, Data: text}, {Seq: 4, Request: &logspb.Request{Method: "GET", Status: 200}}, {Seq: math.MaxUint64, Data: text},
		}
		packer := Packer{Codec: codec}
		for _, l := range want {
			packer.AddLine(l)
		}
		file, err := AppendFrame(nil, packer.Take())
		must.NoError(t, err)
		if got := readAll(codec, file); !proto.Equal(&logspb.Batch{Lines: got}, &logspb.Batch{Lines: want}) {
			t.Fatalf("read %.200v", got)
		}
		at %= uint(len(file))
		file[at]++
		for _, damaged := range [][]byte{file, file[:at]} {
			got := readAll(codec, damaged)
			if len(got) >= len(want) {
				t.Errorf("damage at %d is not noticed", at)
			}
			for _, l := range got {
				if !proto.Equal(l, want[min(l.GetSeq(), 5)-1]) {
					t.Errorf("damage at %d leads to %.200v", at, l)
				}
			}
		}
		readAll(codec, text)
		scanner := Scanner{Codec: codec}
		if scanner.Open(&loghistorypb.Block{Header: &loghistorypb.Header{Crc: checksum(text), Compressed: source%2 == 0}, Data: text}) == nil {
			for scanner.Next() {
				scanner.Line()
			}
		}
	})
}

func TestQueueDropsTheOldest(t *testing.T) {
	q, data := NewQueue(), make([]byte, 1<<20-headerBytes)
	var dropped uint64
	for i := range uint64(20) {
		dropped += q.Put([]*loghistorypb.Block{{Header: &loghistorypb.Header{First: 2*i + 1, Last: 2*i + 2}, Data: data}})
	}
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	var got []*loghistorypb.Block
	q.Run(ended, func(blocks []*loghistorypb.Block) { got = append(got, blocks...) })
	if q.Wait(t.Context()); dropped != 8 || len(got) != 16 || got[0].GetHeader().GetFirst() != 9 {
		t.Errorf("%d lines dropped, %d blocks handled", dropped, len(got))
	}
}
