package raftstore

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"

	"github.com/hashicorp/raft"
)

// The trailer that every entry is stored with, behind its own extensions: its
// position in the batch that it was written in and the checksum, both big endian,
// then the version of the trailer.
const (
	trailerVersion = 1
	trailerSize    = 4 + 4 + 1
)

// errDamaged is wrapped by all errors about data that differs from the data
// written.
var errDamaged = errors.New("damaged")

// recoverDecoder turns a decoder's panic on damaged bytes into an error.
func recoverDecoder(err *error) {
	if r := recover(); r != nil {
		*err = fmt.Errorf("decode: %v", r)
	}
}

// withTrailer returns the extensions that an entry is stored with.
func withTrailer(entry *raft.Log, position uint32) []byte {
	ext := make([]byte, 0, len(entry.Extensions)+trailerSize)
	ext = append(ext, entry.Extensions...)
	ext = binary.BigEndian.AppendUint32(ext, position)
	ext = binary.BigEndian.AppendUint32(ext, entryChecksum(entry, ext))
	return append(ext, trailerVersion)
}

// removeTrailer verifies an entry that was read and restores its own extensions.
func removeTrailer(entry *raft.Log) (position uint32, err error) {
	own := len(entry.Extensions) - trailerSize
	if own < 0 || entry.Extensions[own+8] != trailerVersion {
		return 0, errors.New("it has no checksum")
	}
	covered := entry.Extensions[:own+4]
	stored := binary.BigEndian.Uint32(entry.Extensions[own+4:])
	if got := entryChecksum(entry, covered); got != stored {
		return 0, fmt.Errorf("its checksum is %08x, and %08x was stored", got, stored)
	}
	position = binary.BigEndian.Uint32(covered[own:])
	entry.Extensions = covered[:own:own]
	if own == 0 {
		entry.Extensions = nil
	}
	return position, nil
}

// entryChecksum covers everything in an entry that matters, with ext as its
// extensions.
func entryChecksum(entry *raft.Log, ext []byte) uint32 {
	var head [8 + 8 + 1 + 8]byte
	binary.BigEndian.PutUint64(head[0:], entry.Index)
	binary.BigEndian.PutUint64(head[8:], entry.Term)
	head[16] = byte(entry.Type)
	binary.BigEndian.PutUint64(head[17:], uint64(len(entry.Data)))
	return checksum(head[:], entry.Data, ext)
}

// checksum is the CRC-32C of the parts in sequence.
func checksum(parts ...[]byte) (crc uint32) {
	table := crc32.MakeTable(crc32.Castagnoli)
	for _, part := range parts {
		crc = crc32.Update(crc, table, part)
	}
	return crc
}
