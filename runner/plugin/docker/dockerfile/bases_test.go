package dockerfile

import (
	"io"
	"strings"
	"testing"
	"testing/iotest"

	"waypoint/test/must"
)

func TestBasesAreReadFromTheOutputOfABuild(t *testing.T) {
	output := `#4 [internal] load metadata for docker.io/library/node:20
#3 [internal] load metadata for example.com/own:latest
#2 [internal] load metadata for example.com/fixed:1@sha256:0b
#5 [build 1/3] FROM docker.io/library/node:20@sha256:0a
#6 [stage-1 1/2] FROM docker.io/library/nginx:1.27
#5 [build 1/3] FROM docker.io/library/node:20@sha256:0a
#7 0.312 #8 [1/1] FROM printed:1
#7 0.400 ` + strings.Repeat("x", 2*maxLine) + `
[2/2] STEP 1/4: FROM alpine:3 AS last
`
	var finder baseFinder
	_, err := io.Copy(&finder, iotest.HalfReader(iotest.OneByteReader(strings.NewReader(output))))
	must.NoError(t, err)
	const want = "docker.io/library/node:20@sha256:0a docker.io/library/nginx:1.27 alpine:3"
	if got := strings.Join(finder.names, " "); got != want {
		t.Errorf("got %s", got)
	}
	for base, want := range map[string]bool{
		"docker.io/library/node:20@sha256:0a": false,
		"example.com/own@sha256:0c":           false,
		"alpine:3":                            false,
		"example.com/fixed:1@sha256:0b":       true,
	} {
		if got := finder.isPinned(base); got != want {
			t.Errorf("%s is pinned: %t", base, got)
		}
	}
}
