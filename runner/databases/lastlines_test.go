package databases

import "testing"

func TestTheErrorOfAMemberHasItsLastLines(t *testing.T) {
	const output = "starting\nrestoring\nERROR: no such \xff\nTraceback (most recent call last):\n  File \"ha.py\"\n\nfailed\n"
	if got, want := quoteLast(linesForUsers(output)), "; its last lines: restoring | ERROR: no such ? | failed"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
