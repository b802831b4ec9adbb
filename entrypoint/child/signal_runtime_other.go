//go:build !linux || (!amd64 && !arm64)

package child

import (
	"os"
	"syscall"
)

// catchDirectly is for the systems that the entrypoint is built for.
func catchDirectly(chan<- os.Signal) ([]syscall.Signal, error) { return nil, nil }
