package sandbox

import (
	"archive/tar"
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/containerd/errdefs"

	"waypoint/runner/engine"
)

// The runner's user has this name and this home directory in a container.
const (
	userName = "sandbox"
	home     = "/home/" + userName
)

// provideImage makes the image into which the machine's programs are mounted, unless it exists, and returns its name.
func provideImage(ctx context.Context, e *engine.Engine) (string, error) {
	archive, err := skeleton()
	if err != nil {
		return "", err
	}
	name := fmt.Sprintf("waypoint-sandbox:%.8x", sha256.Sum256(archive))
	_, err = e.ImageInspect(ctx, name)
	if errdefs.IsNotFound(err) {
		err = engine.ImportArchive(ctx, e, bytes.NewReader(archive), name)
	}
	if err != nil {
		return "", fmt.Errorf("make image %s: %w", name, err)
	}
	return name, nil
}

// skeleton returns a tar archive with the temporary directories, the machine's links into /usr, and an entry for the
// runner's user, without which programs such as ssh and npm fail.
func skeleton() ([]byte, error) {
	var archive bytes.Buffer
	w := tar.NewWriter(&archive)
	var failures error
	add := func(header tar.Header, content string) {
		header.Size = int64(len(content))
		headerErr := w.WriteHeader(&header)
		_, writeErr := io.WriteString(w, content)
		failures = errors.Join(failures, headerErr, writeErr)
	}
	for _, dir := range []string{"etc", "var"} {
		add(tar.Header{Typeflag: tar.TypeDir, Name: dir, Mode: 0o755}, "")
	}
	for _, dir := range []string{"tmp", "var/tmp"} {
		add(tar.Header{Typeflag: tar.TypeDir, Name: dir, Mode: 0o1777}, "")
	}
	for dir := range strings.FieldsSeq(rootDirs) {
		if target, err := os.Readlink(dir); err == nil {
			add(tar.Header{Typeflag: tar.TypeSymlink, Name: dir[1:], Linkname: target, Mode: 0o777}, "")
		}
	}
	account := func(name string, uid, gid int) string {
		return fmt.Sprintf("%s:x:%d:%d::%s:%s\n", name, uid, gid, home, shell)
	}
	add(tar.Header{Name: "etc/passwd", Mode: 0o644}, account(userName, os.Getuid(), os.Getgid())+account("root", 0, 0))
	add(tar.Header{Name: "etc/group", Mode: 0o644}, fmt.Sprintf("%s:x:%d:\nroot:x:0:\n", userName, os.Getgid()))
	add(tar.Header{Name: "etc/nsswitch.conf", Mode: 0o644}, "hosts: files dns\n")
	failures = errors.Join(failures, w.Close())
	return archive.Bytes(), failures
}
