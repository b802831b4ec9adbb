// Package serverlist has the format of a file with the addresses of a cluster's servers: one host:port in each line.
// Such a file is only a hint, because a client verifies each server's certificate.
//
// The package must not know who writes the file, nor who dials the addresses.
package serverlist

import (
	"io"
	"net"
	"os"
	"strings"
	"syscall"
)

// maxSize is how many bytes of a file are read.
const maxSize = 16 << 10

// Format returns the content of a file with these addresses.
func Format(addrs []string) []byte { return []byte(strings.Join(addrs, "\n") + "\n") }

// Read returns the addresses in a file, or nil if it is not a readable, regular file.
func Read(path string) []string {
	file, err := os.OpenFile(path, os.O_RDONLY|syscall.O_NONBLOCK, 0)
	if err != nil {
		return nil
	}
	defer file.Close()
	info, err := file.Stat()
	if err != nil || !info.Mode().IsRegular() {
		return nil
	}
	content, _ := io.ReadAll(io.LimitReader(file, maxSize)) // The lines before an error still count.
	return parse(string(content))
}

// parse leaves out the lines that are not addresses, and a last line that is still being written.
func parse(content string) []string {
	var addrs []string
	for line := range strings.Lines(content) {
		addr := strings.TrimSpace(line)
		_, port, err := net.SplitHostPort(addr)
		isAddr := err == nil && port != "" && !strings.ContainsAny(addr, "/, ")
		if isAddr && strings.HasSuffix(line, "\n") {
			addrs = append(addrs, addr)
		}
	}
	return addrs
}
