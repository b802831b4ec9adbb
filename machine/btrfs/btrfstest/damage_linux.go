package btrfstest

import (
	"bytes"
	"os"
	"syscall"
	"testing"

	"waypoint/machine/btrfs"
)

const (
	blockSize = 4096
	// Go aligns a slice of pieceSize to a page, as direct I/O needs it.
	pieceSize = 1 << 20
)

// openImage avoids the page cache, which could write old blocks over what the loop device has written since.
func openImage(t testing.TB, cfg btrfs.Config) *os.File {
	t.Helper()
	image, err := os.OpenFile(cfg.File, os.O_RDWR|syscall.O_DIRECT, 0)
	if err != nil {
		t.Fatal(err)
	}
	return image
}

// Find returns where a store's image first has some bytes, and fails the test if it lacks them. They must be from one
// block of a file that cannot be compressed.
func Find(t testing.TB, cfg btrfs.Config, data []byte) int64 {
	t.Helper()
	image := openImage(t, cfg)
	defer image.Close()
	piece := make([]byte, pieceSize)
	for offset := int64(0); ; offset += pieceSize {
		if _, err := image.ReadAt(piece, offset); err != nil {
			t.Fatalf("look for the bytes in %s: %v", cfg.File, err)
		}
		if at := bytes.Index(piece, data); at >= 0 {
			return offset + int64(at)
		}
	}
}

// FlipBit changes one bit at the place that Find returns, and returns that place.
func FlipBit(t testing.TB, cfg btrfs.Config, data []byte) int64 {
	t.Helper()
	at := Find(t, cfg, data)
	image := openImage(t, cfg)
	defer image.Close()
	block := make([]byte, pieceSize)[:blockSize]
	start := at - at%blockSize
	if _, err := image.ReadAt(block, start); err != nil {
		t.Fatal(err)
	}
	block[at-start] ^= 1
	if _, err := image.WriteAt(block, start); err != nil {
		t.Fatal(err)
	}
	return at
}
