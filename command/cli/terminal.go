package cli

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"runtime"

	"golang.org/x/term"
)

// realTerminal is the terminal behind standard streams that are files.
type realTerminal struct{}

var _ Terminal = realTerminal{}

var errNoTerminal = errors.New("not a terminal")

// fd returns the file descriptor of a stream, -1 if it has none.
func fd(stream any) int {
	if f, ok := stream.(interface{ Fd() uintptr }); ok {
		return int(f.Fd())
	}
	return -1
}

func (realTerminal) Is(stream any) bool {
	n := fd(stream)
	return n >= 0 && term.IsTerminal(n)
}

func (realTerminal) Size(stream any) (rows, columns int, err error) {
	if fd(stream) < 0 {
		return 0, 0, errNoTerminal
	}
	columns, rows, err = term.GetSize(fd(stream))
	return rows, columns, err
}

func (realTerminal) Raw(stream any) (restore func(), err error) {
	if fd(stream) < 0 {
		return nil, errNoTerminal
	}
	before, err := term.MakeRaw(fd(stream))
	if err != nil {
		return nil, err
	}
	return func() { _ = term.Restore(fd(stream), before) }, nil
}

func (realTerminal) ReadSecret(stream any) (string, error) {
	if fd(stream) < 0 {
		return "", errNoTerminal
	}
	secret, err := term.ReadPassword(fd(stream))
	return string(secret), err
}

// openBrowser opens a URL in the user's browser, if there is one.
func openBrowser(ctx context.Context, url string) error {
	program := "xdg-open"
	if runtime.GOOS == "darwin" {
		program = "open"
	}
	err := exec.CommandContext(ctx, program, url).Run()
	if errors.Is(err, exec.ErrNotFound) {
		return nil // The caller has printed the URL, so the user can open it.
	}
	if err != nil {
		return fmt.Errorf("open a browser: %s: %w", program, err)
	}
	return nil
}
