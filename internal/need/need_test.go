package need

import (
	"cmp"
	"testing"
)

// recorder notes how a test would have ended.
type recorder struct {
	testing.TB
	end string
}

func (r *recorder) Fatalf(string, ...any) { r.end = cmp.Or(r.end, "failed") }
func (r *recorder) Skipf(string, ...any)  { r.end = cmp.Or(r.end, "skipped") }

func TestTheModeDecidesWhetherATestRuns(t *testing.T) {
	const present, missing = "sh", "no-such-program"
	for _, c := range []struct{ mode, program, want string }{
		{"", present, ""},
		{"", missing, "skipped"},
		{modeSkip, present, "skipped"},
		{modeSkip, missing, "skipped"},
		{modeRequire, present, ""},
		{modeRequire, missing, "failed"},
	} {
		t.Setenv(envMode, c.mode)
		r := &recorder{TB: t}
		Programs(r, c.program)
		if r.end != c.want {
			t.Errorf("in mode %q, a test that needs %s is %q, want %q", c.mode, c.program, r.end, c.want)
		}
	}
}
