package runner

import (
	"testing"
)

func TestTheCauseOfAFailedBuild(t *testing.T) {
	const buildKit = `#7 [3/4] RUN npm run build
#7 0.412 > shop@1.0.0 build
#7 2.903 src/cart.ts(12,5): error TS2304: Cannot find name 'totl'.
#7 2.951 npm error Lifecycle script failed
#7 ERROR: process "/bin/sh -c npm run build" did not complete successfully: exit code: 2
------
 > [3/4] RUN npm run build:
2.903 src/cart.ts(12,5): error TS2304: Cannot find name 'totl'.
------
Dockerfile:4
--------------------
   4 | >>> RUN npm run build
--------------------
ERROR: failed to solve: process "/bin/sh -c npm run build" did not complete successfully: exit code: 2
`
	for output, want := range map[string]string{
		buildKit: "src/cart.ts(12,5): error TS2304: Cannot find name 'totl'.",
		"# shop\n./main.go:7:2: declared and not used: total\n": "./main.go:7:2: declared and not used: total",
		"starting\n\x1b[31mthe tests are red\x1b[0m\n\n":        "the tests are red",
		"": "",
	} {
		if got := buildCause(output); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
