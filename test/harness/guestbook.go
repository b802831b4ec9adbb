package harness

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
)

// CopyGuestbook copies examples/guestbook to a directory, and calls BuildGuestbookByHook for the copy.
func CopyGuestbook(dir, example string) error {
	if err := os.CopyFS(dir, os.DirFS(example)); err != nil {
		return err
	}
	return BuildGuestbookByHook(dir)
}

// BuildGuestbookByHook lets a copy of examples/guestbook be compiled by this machine's Go, for engines that have no
// image of Go.
func BuildGuestbookByHook(dir string) error {
	const dockerfile = "FROM busybox\nCOPY out/guestbook /bin/guestbook\nCMD [\"guestbook\"]\n"
	const block = "  build {\n"
	const hook = `    hook {
      when    = "before"
      command = ["env", "CGO_ENABLED=0", "go", "build", "-trimpath", "-ldflags=-s -w", "-o", "out/guestbook", "."]
    }
`
	path := filepath.Join(dir, "waypoint.hcl")
	text, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	return errors.Join(
		os.WriteFile(path, []byte(strings.Replace(string(text), block, block+hook, 1)), 0o600),
		os.WriteFile(filepath.Join(dir, "Dockerfile"), []byte(dockerfile), 0o600),
	)
}
