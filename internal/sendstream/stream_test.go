package sendstream

import (
	"bytes"
	"encoding/binary"
	"errors"
	"io"
	"testing"

	"waypoint/errs"
)

func FuzzStream(f *testing.F) {
	f.Add(Encode(WriteCommand("a", 1, []byte("b")), Command{Kind: CmdEnd})[len(streamHeader):])
	f.Add(Encode(HoleCommand("a", 1, 2), Command{Kind: CmdEnd})[len(streamHeader):])
	f.Add([]byte("\xff\xff\xff\xff\x0f\x00\x00\x00\x00\x00"))
	f.Fuzz(func(t *testing.T, data []byte) {
		// The second stream has the data as attributes under a right checksum, which the fuzzer would not find.
		sealed := binary.LittleEndian.AppendUint32(nil, uint32(len(data)))
		sealed = append(append(sealed, CmdEnd, 0, 0, 0, 0, 0), data...)
		binary.LittleEndian.PutUint32(sealed[6:], checksum(sealed))
		for _, body := range [][]byte{data, sealed} {
			stream := append([]byte(streamHeader), body...)
			var commands []Command
			err := Read(bytes.NewReader(stream), func(c Command) error {
				commands = append(commands, c.Clone())
				return nil
			})
			if err != nil && !errs.Is(err, errs.Invalid) && !errors.Is(err, io.ErrUnexpectedEOF) {
				t.Fatalf("the error %v has no known kind", err)
			}
			if err == nil && !bytes.HasPrefix(stream, Encode(commands...)) {
				t.Fatalf("%q is written differently", stream)
			}
		}
	})
}
