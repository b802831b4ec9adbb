// Package photos fills directories with many files that cannot be compressed, for tests about size.
package photos

import (
	"archive/tar"
	"fmt"
	"io"
	"math/rand/v2"
	"time"
)

// Size is the number of bytes of each file. With it, 100,000 files have 2 GiB.
const Size = 21_475

// Path returns the relative path of the file with a number. Each directory has 100.
func Path(number int) string {
	return fmt.Sprintf("photos/%d/%d/%d.jpg", number/10_000, number/100%100, number)
}

// Archive returns a tar archive of so many files. Their contents depend only on the count.
func Archive(count int) io.ReadCloser {
	r, w := io.Pipe()
	go func() { w.CloseWithError(write(tar.NewWriter(w), count)) }()
	return r
}

func write(archive *tar.Writer, count int) error {
	var seed [32]byte
	copy(seed[:], fmt.Sprint(count))
	noise := rand.NewChaCha8(seed)
	for number := range count {
		header := &tar.Header{Name: Path(number), Mode: 0o644, Size: Size, ModTime: time.Unix(1_700_000_000, 0)}
		if err := archive.WriteHeader(header); err != nil {
			return err
		}
		if _, err := io.CopyN(archive, noise, Size); err != nil {
			return err
		}
	}
	return archive.Close()
}
