package state

import (
	"math/rand/v2"
	"regexp"
	"strings"
	"testing"

	"waypoint/api/apppb"
)

func TestEachLabelOfAPreviewEndsWithItsWorkspace(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	name := func() string {
		text := "a"
		for range random.IntN(64) {
			text += string("abV1-_."[random.IntN(7)])
		}
		return text
	}
	valid := regexp.MustCompile(`^[a-z0-9]+(-[a-z0-9]+)+$`)
	for i := range 1000 {
		ref := &apppb.Ref{Project: name(), App: name(), Workspace: []string{"pr-42", name()}[i%2]}
		list := disposableLabels(ref)
		if len(list) == 0 {
			t.Fatalf("%v gets no label", ref)
		}
		for _, label := range list {
			if !valid.MatchString(label) || len(label) > maxLabel || strings.HasSuffix(label, "-pr-42") != (i%2 == 0) {
				t.Fatalf("%v gets %q", ref, label)
			}
		}
	}
}
