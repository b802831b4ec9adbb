package child

import (
	"net"
	"os"
	"syscall"
	"testing"

	"waypoint/test/must"
)

func TestPortIsFreeUnlessSomeAddressHasAListener(t *testing.T) {
	for _, addr := range []string{"127.0.0.1:0", "0.0.0.0:0", "[::1]:0"} {
		t.Run(addr, func(t *testing.T) {
			l, err := net.Listen("tcp", addr)
			if err != nil {
				t.Skip(err)
			}
			defer l.Close()
			if portFree(l.Addr().(*net.TCPAddr).Port) {
				t.Errorf("%s counts as free", l.Addr())
			}
		})
	}
	if _, port := ChoosePort(nil); port == 0 {
		t.Error("no port is free")
	}
}

func TestProcessWithoutVariablesDoesNotGetOurs(t *testing.T) {
	t.Setenv("OURS", "1")
	pid, err := StartProcess("/bin/sh", []string{"sh", "-c", `exit "${OURS:-0}"`}, &os.ProcAttr{})
	must.NoError(t, err)
	var status syscall.WaitStatus
	_, err = syscall.Wait4(pid, &status, 0, nil)
	must.NoError(t, err)
	if ExitCode(status) != 0 {
		t.Errorf("exit code %d", ExitCode(status))
	}
}
