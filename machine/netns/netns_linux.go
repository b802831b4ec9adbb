package netns

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"runtime"

	"golang.org/x/sys/unix"

	"waypoint/internal/task"
)

// Do calls fn in the network namespace to which a file refers. The error is fs.ErrNotExist if the namespace is gone.
// The goroutines that fn starts are not in it.
func Do(path string, fn func() error) (err error) {
	var thread task.WaitGroup
	thread.Go(func() { err = inNamespace(path, fn) })
	thread.Wait()
	return err
}

// inNamespace calls fn in a network namespace. The caller's goroutine must end afterward, because that also ends a
// thread that could not return to its own namespace.
func inNamespace(path string, fn func() error) error {
	own, err := os.Open("/proc/thread-self/ns/net")
	if err != nil {
		return err
	}
	defer own.Close()
	other, err := os.Open(path)
	if err != nil {
		return err
	}
	defer other.Close()

	// A namespace belongs to a thread, so no other goroutine may run on this one meanwhile.
	runtime.LockOSThread()
	if err := unix.Setns(int(other.Fd()), unix.CLONE_NEWNET); err != nil {
		runtime.UnlockOSThread()
		if errors.Is(err, unix.EINVAL) {
			return fs.ErrNotExist // The file remains for a while after its namespace was unmounted.
		}
		return fmt.Errorf("enter the network namespace, which the unit must allow with RestrictNamespaces=net: %w", err)
	}

	failure := fn()

	if err := unix.Setns(int(own.Fd()), unix.CLONE_NEWNET); err != nil {
		return fmt.Errorf("leave the network namespace: %w", err)
	}
	runtime.UnlockOSThread()
	return failure
}
