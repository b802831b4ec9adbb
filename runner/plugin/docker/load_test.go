package docker

import (
	"strings"
	"testing"

	"waypoint/errs"
	"waypoint/runner/engine"
)

func TestBrokenArchiveIsAnError(t *testing.T) {
	newFixture(t)
	err := engine.Images{}.Load(t.Context(), strings.NewReader(strings.Repeat("no archive", 100)))
	if !errs.Is(err, errs.Invalid) {
		t.Errorf("error is %v", err)
	}
}
