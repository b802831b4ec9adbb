package btrfstest

import (
	"encoding/binary"
	"errors"
	"os"
	"runtime"
	"sync/atomic"
	"syscall"
	"testing"
)

// Tear overwrites the beginning of a file with direct writes, while it changes the first 8 bytes of each block in their
// buffer. With older kernels, that leaves wrong checksums. The length of data is a multiple of 64 KiB.
func Tear(t testing.TB, path string, data []byte) {
	t.Helper()
	const size = 64 << 10
	file, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|syscall.O_DIRECT, 0o600)
	if err != nil {
		t.Fatal(err)
	}
	// The race detector does not watch mapped memory.
	buffer, err := syscall.Mmap(-1, 0, len(data), syscall.PROT_READ|syscall.PROT_WRITE, syscall.MAP_ANON|syscall.MAP_PRIVATE)
	if err != nil {
		t.Fatal(err)
	}
	copy(buffer, data)
	var isWritten atomic.Bool
	go func() {
		for at := 0; at < len(data) && err == nil; at += size {
			_, err = file.Write(buffer[at : at+size])
		}
		isWritten.Store(true)
	}()
	for count := uint64(0); !isWritten.Load(); count++ {
		for at := 0; at < len(buffer); at += blockSize {
			binary.LittleEndian.PutUint64(buffer[at:], count)
		}
		runtime.Gosched()
	}
	if err := errors.Join(err, file.Close(), syscall.Munmap(buffer)); err != nil {
		t.Fatal(err)
	}
}

// WantTorn checks that a file has the data, except for the bytes that Tear changes.
func WantTorn(t testing.TB, path string, data []byte) {
	t.Helper()
	got, err := os.ReadFile(path)
	if err != nil || len(got) != len(data) {
		t.Fatalf("%s has %d of %d bytes: %v", path, len(got), len(data), err)
	}
	for at := 0; at < len(data); at += blockSize {
		if string(got[at+8:at+blockSize]) != string(data[at+8:at+blockSize]) {
			t.Fatalf("%s has a wrong block at byte %d", path, at)
		}
	}
}
