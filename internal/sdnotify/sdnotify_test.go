package sdnotify

import (
	"net"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"testing"
	"time"

	"waypoint/internal/wait"
	"waypoint/test/must"
)

func TestSend(t *testing.T) {
	for _, address := range []string{filepath.Join(t.TempDir(), "notify"), "@waypoint-sdnotify-test"} {
		listener, err := net.ListenUnixgram("unixgram", &net.UnixAddr{Name: address, Net: "unixgram"})
		must.NoError(t, err)
		defer listener.Close()
		must.NoError(t, listener.SetReadDeadline(time.Now().Add(wait.Scaled(10*time.Second))))
		must.NoError(t, Send(address, Reloading(), Status("two\nlines"), Ready))
		got := make([]byte, 200)
		n, err := listener.Read(got)
		if want := "^RELOADING=1\nMONOTONIC_USEC=[1-9][0-9]+\nSTATUS=two lines\nREADY=1$"; err != nil || !regexp.MustCompile(want).Match(got[:n]) {
			t.Errorf("received %q (%v), want %s", got[:n], err, want)
		}
	}
}

func TestSendWithoutListener(t *testing.T) {
	if err := Send("", Ready); err != nil {
		t.Errorf("without systemd: %v", err)
	}
	if err := Send(filepath.Join(t.TempDir(), "missing"), Ready); err == nil {
		t.Error("a missing socket is not an error")
	}
}

func TestWatchdog(t *testing.T) {
	own := strconv.Itoa(os.Getpid())
	for _, c := range []struct {
		usec, pid string
		want      time.Duration
	}{
		{"30000000", own, 30 * time.Second}, {"30000000", "", 30 * time.Second}, {"30000000", own + "0", 0},
		{"", "", 0}, {"0", own, 0}, {"-5", own, 0}, {"soon", own, 0}, {"9223372036854775807", own, 0},
	} {
		env := map[string]string{"WATCHDOG_USEC": c.usec, "WATCHDOG_PID": c.pid}
		if got := Watchdog(func(name string) string { return env[name] }); got != c.want {
			t.Errorf("%v: %s, want %s", env, got, c.want)
		}
	}
}
