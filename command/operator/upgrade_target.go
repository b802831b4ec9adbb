package operator

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"time"

	"waypoint/api/versionpb"
	"waypoint/command/cli"
	"waypoint/errs"
	"waypoint/internal/textfile"
	"waypoint/protocol/upgrade"
	"waypoint/version"
)

const (
	targetTimeout = 10 * time.Second // for a binary to print its version
	maxTarget     = 64 << 10         // bytes of a version.json
)

// readTarget returns the build to upgrade to. The path is that of another waypoint binary, or of a file with the
// output of "waypoint version -client -json". Without a path, the target is this program.
func readTarget(ctx context.Context, env *cli.Env, path string) (*versionpb.Build, error) {
	if path == "" {
		return version.Build(), nil
	}
	file := env.Path(path)
	text, err := readVersionFile(file)
	if err == nil && text == nil {
		text, err = askBinary(ctx, env, file)
	}
	if err != nil {
		return nil, errs.New(errs.Invalid, "-target=%s: %w", path, err)
	}
	build, err := upgrade.ParseTarget(text)
	if err != nil {
		return nil, errs.New(errs.Invalid, `-target=%s is not what "waypoint version -client -json" prints: %w`,
			path, err)
	}
	return build, nil
}

// readVersionFile returns the content of a file if it begins with "{", like JSON. For any other file it returns nil.
func readVersionFile(path string) ([]byte, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	begin, err := io.ReadAll(io.LimitReader(f, maxTarget))
	if err != nil {
		return nil, fmt.Errorf("read it: %w", err)
	}
	if text := bytes.TrimSpace(textfile.NormalizeIfText(begin)); bytes.HasPrefix(text, []byte("{")) {
		return text, nil
	}
	if len(begin) == 0 {
		return nil, errors.New("the file is empty")
	}
	return nil, nil
}

// askBinary runs a program that should be waypoint. It gets neither the user's
// environment, which may hold a token, nor standard input.
func askBinary(ctx context.Context, env *cli.Env, path string) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, targetTimeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, path, "version", "-client", "-json")
	cmd.Env = []string{"PATH=" + env.Getenv("PATH")}
	cmd.WaitDelay = time.Second
	out := &limitedBuffer{limit: maxTarget}
	cmd.Stdout = out
	err := cmd.Run()
	var exit *exec.ExitError
	switch {
	case ctx.Err() != nil:
		return nil, fmt.Errorf("it did not print its version within %s: is it a waypoint binary?", targetTimeout)
	case errors.As(err, &exit):
		return nil, fmt.Errorf(`"version -client -json" failed with exit code %d: is it a waypoint binary?`,
			exit.ExitCode())
	case err != nil:
		return nil, fmt.Errorf(`%w; if it is for another system, run "waypoint version -client -json" there and pass `+
			`the output as a file`, err)
	}
	return out.kept, nil
}

// limitedBuffer keeps the beginning of what is written to it. It must not embed bytes.Buffer, because io.Copy would
// then call the buffer's ReadFrom, which knows no limit.
type limitedBuffer struct {
	kept  []byte
	limit int // bytes
}

func (b *limitedBuffer) Write(p []byte) (int, error) {
	room := b.limit - len(b.kept)
	b.kept = append(b.kept, p[:min(len(p), room)]...)
	return len(p), nil
}
