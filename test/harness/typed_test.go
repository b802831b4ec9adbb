package harness_test

import (
	"testing"

	"waypoint/test/harness"
)

func TestCodeBlocksWithoutACommandAreRefused(t *testing.T) {
	for _, page := range []harness.Guide{
		"```\nwaypoint status\n```\n",
		"Run this:\n\n    waypoint status\n",
		"1. Run this:\n\n       waypoint status\n",
	} {
		if _, err := page.Commands(); err == nil {
			t.Errorf("this page was accepted:\n%s", page)
		}
	}
}
