package sidecar

import (
	"encoding/binary"
	"fmt"
	"io"
	"math"
	"os"

	"google.golang.org/protobuf/proto"

	"waypoint/api/entrypointpb"
	"waypoint/entrypoint/child"
)

// record is a file in memory that says what the init system is started with. It outlasts a sidecar, so that the next
// sidecar knows it too.
//
// PID 1 writes the header: the port in four bytes, and a byte that is 1 if PID 1 has taken the offer. The sidecar
// writes the rest, which is the offered configuration, or nothing.
type record struct{ file *os.File }

const (
	takenAt    = 4
	headerSize = 5
)

// offer stores a configuration, which may be nil.
func (r record) offer(config *entrypointpb.Config) error {
	data, err := proto.Marshal(config)
	if err == nil {
		err = r.file.Truncate(headerSize)
	}
	if err == nil {
		_, err = r.file.WriteAt(data, headerSize)
	}
	if err != nil {
		return fmt.Errorf("pass the configuration to PID 1: %w", err)
	}
	return nil
}

// offered returns the stored configuration, or nil.
func (r record) offered() *entrypointpb.Config {
	data, err := io.ReadAll(io.NewSectionReader(r.file, headerSize, math.MaxInt32))
	config := &entrypointpb.Config{}
	if err != nil || len(data) == 0 || proto.Unmarshal(data, config) != nil {
		return nil
	}
	return config
}

// noteStart writes the header.
func (r record) noteStart(start child.InitStart) {
	header := make([]byte, headerSize)
	binary.BigEndian.PutUint32(header, start.Port)
	if start.Config != nil {
		header[takenAt] = 1
	}
	_, _ = r.file.WriteAt(header, 0) // The init system must start even so.
}

// started returns what noteStart was called with.
func (r record) started() *child.InitStart {
	header := make([]byte, headerSize)
	_, _ = r.file.ReadAt(header, 0) // Zeros stand for no port and no configuration.
	start := &child.InitStart{Port: binary.BigEndian.Uint32(header)}
	if header[takenAt] == 1 {
		start.Config = r.offered()
	}
	return start
}
