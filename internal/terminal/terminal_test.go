package terminal_test

import (
	"os"
	"testing"
	"time"

	"waypoint/internal/terminal"
	"waypoint/test/must"
)

func TestPseudoTerminal(t *testing.T) {
	controller, tty, err := terminal.Open()
	must.NoError(t, err)
	defer controller.Close()
	defer tty.Close()
	if !terminal.Is(tty) || !terminal.Is(controller) {
		t.Error("a pseudo-terminal is not recognized as a terminal")
	}
	if err := terminal.Resize(controller, 20, 40); err != nil {
		t.Error(err)
	}
	if _, err := tty.WriteString("x"); err != nil {
		t.Fatal(err)
	}
	must.NoError(t, controller.SetReadDeadline(time.Now().Add(-time.Second)))
	buffer := make([]byte, 8)
	if n, err := terminal.ReadAvailable(controller, buffer); err != nil || string(buffer[:n]) != "x" {
		t.Errorf("read %q, %v", buffer[:n], err)
	}
}

func TestPipeIsNoTerminal(t *testing.T) {
	from, to, err := os.Pipe()
	must.NoError(t, err)
	defer from.Close()
	defer to.Close()
	if terminal.Is(from) {
		t.Error("a pipe is recognized as a terminal")
	}
	if _, err := terminal.Foreground(from); err == nil {
		t.Error("a pipe has a foreground process group")
	}
}
