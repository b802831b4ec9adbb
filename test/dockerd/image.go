package dockerd

import (
	"cmp"
	"context"
	"crypto/sha256"
	_ "embed"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"testing"

	"waypoint/api/volumepb"
)

// envShared names the folder for what several packages of tests need, as in package harness.
const envShared = "WAYPOINT_TEST_BIN"

//go:embed image.sh
var imageScript string

// Image names a stand-in for an official image, made from the packages that are installed here. It has the official one's
// user, variables, volume and stop signal, and Debian's shells and basic tools, but no apt and only the locale C.UTF-8.
// An engine that is somebody else's pulls the official image instead.
//
// Under "make test-current", the images of PostgreSQL and Redis are a whole Debian 13 with apt, and like the official ones they
// lack what Waypoint installs. Redis is then version 8, under the same tag.
type Image string

const (
	// Redis has Redis 7.4 with Sentinel, and HAProxy, restic, rsync, curl, jq and ip.
	Redis Image = "redis:7"
	// Restic has the version of restic that its tag names, and busybox as the official image does.
	Restic Image = volumepb.DefaultImage
)

// Patroni returns "postgres:15", or whichever PostgresMajor is. It also has Patroni, pgBackRest, HAProxy, rsync and ip.
// With POSTGRES_HOST_AUTH_METHOD=trust, which the official one needs, clients need no password.
func Patroni() Image { return Image("postgres:" + PostgresMajor()) }

// PostgresMajor returns the major version of the newest PostgreSQL that is installed here, or "17" if there is none.
// The variable WAYPOINT_TEST_POSTGRES names another one that "make test-current" has an image of.
func PostgresMajor() string {
	if chosen := os.Getenv("WAYPOINT_TEST_POSTGRES"); chosen != "" {
		return chosen
	}
	installed, _ := os.ReadDir("/usr/lib/postgresql") // Command reports what is missing
	newest := 0
	for _, dir := range installed {
		if major, err := strconv.Atoi(dir.Name()); err == nil {
			newest = max(newest, major)
		}
	}
	return strconv.Itoa(cmp.Or(newest, 17))
}

// Command returns a command that gives the image to the engine in DOCKER_HOST, unless that has it. The image is made once
// for each run of the tests, and has the same ID in all engines.
func (i Image) Command(ctx context.Context) *exec.Cmd {
	cache := os.Getenv(envDir)
	if cache != "" {
		cache = filepath.Join(cmp.Or(os.Getenv(envShared), cache), fmt.Sprintf("images-%.8x", sha256.Sum256([]byte(imageScript))))
	}
	return exec.CommandContext(ctx, "bash", "-c", imageScript, "bash", string(i), cache)
}

// NeedImage starts the engine for a test, and gives it an image.
func NeedImage(t testing.TB, image Image) {
	t.Helper()
	Need(t)
	cmd := image.Command(t.Context())
	cmd.Stderr = t.Output()
	if err := cmd.Run(); err != nil {
		t.Fatalf("make the image %s: %v", image, err)
	}
}

// Unpublished gives an image of the engine a name for "docker-ref", which pulls if it can: "127.0.0.1:0/" before its own.
// No registry has that port.
func Unpublished[T ~string](t testing.TB, image T) string {
	t.Helper()
	name := "127.0.0.1:0/" + string(image)
	Docker(t, "tag", string(image), name)
	return name
}
