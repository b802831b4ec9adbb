//go:build amd64 || arm64

package child

import (
	"bytes"
	"os"
	"runtime"
	"slices"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"

	"waypoint/test/must"
)

func TestBlockedSignalIsLeftToTheRuntime(t *testing.T) {
	runtime.LockOSThread() // for good: the thread ends with the test, and its mask with it
	var blocked unix.Sigset_t
	blocked.Val[0] = 1 << (40 - 1)
	must.NoError(t, unix.PthreadSigmask(unix.SIG_SETMASK, &blocked, nil))
	direct := directSignals()
	for sig, want := range map[syscall.Signal]bool{34: true, 39: true, 40: false, 41: true, 64: true, syscall.SIGTERM: false} {
		if got := slices.Contains(direct, sig); got != want {
			t.Errorf("signal %d is caught directly: %t, want %t", sig, got, want)
		}
	}
}

func TestBurstOfOneSignalLeavesRoomForOthers(t *testing.T) {
	caught := make(chan os.Signal, signalQueue)
	forwardNumbers(bytes.NewReader(append(bytes.Repeat([]byte{40}, 10*signalQueue), 41)), caught)
	if len(caught) != 2 || <-caught != syscall.Signal(40) || <-caught != syscall.Signal(41) {
		t.Error("want signals 40 and 41, once each")
	}
}
