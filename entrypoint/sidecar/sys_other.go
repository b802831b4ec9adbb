//go:build !linux

package sidecar

import (
	"errors"
	"os"
	"syscall"
)

// The entrypoint is built for Linux only. Elsewhere this package compiles, for the sake of tools that look at the whole
// module.

func memoryFile() (*os.File, error) { return nil, errors.ErrUnsupported }

func outputPipe() (reader, writer *os.File, err error) { return nil, nil, errors.ErrUnsupported }

func addressLifeline(*os.File, syscall.Signal) {}

func armLifeline(*os.File, bool) {}

func allowTracing() (thread int) { return 0 }

func forbidTracing() {}

func watchExit(int) <-chan int { return nil }
