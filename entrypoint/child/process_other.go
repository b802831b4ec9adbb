//go:build !linux

package child

import (
	"errors"
	"os"
	"syscall"
)

// The entrypoint is built for Linux only. Elsewhere this package compiles, for
// the sake of tools that look at the whole module.

// BecomeSubreaper fails on this system.
func BecomeSubreaper() error { return errors.New("not supported on this system") }

// ForbidNewPrivileges fails on this system.
func ForbidNewPrivileges() error { return errors.ErrUnsupported }

func childAttr(*os.File, bool) *syscall.SysProcAttr { return &syscall.SysProcAttr{Setpgid: true} }

func shellWaits() bool { return false }

func stopSelf() {}

func portFree(int) bool { return false }
