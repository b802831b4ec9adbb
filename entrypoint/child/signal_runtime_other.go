//go:build !linux || (!amd64 && !arm64)

package child

import (
	"os"
	"syscall"
)

// catchDirectly catches nothing on systems that the entrypoint is not built for.
func catchDirectly(chan<- os.Signal) ([]syscall.Signal, error) { return nil, nil }
