package engine

import (
	"testing"

	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/api/types/swarm"
)

func TestOnlyAServiceThatWasMovedAwayDoesNotWaitForAFailedMachine(t *testing.T) {
	failed := map[string]string{LabelLost: "true"}
	stillWrites := map[string]string{LabelLost: "true", writerLabel + "V": writerValue}
	volume := []mount.Mount{WithCopies(mount.Mount{Type: mount.TypeVolume}, "V", "/dir")}

	for name, c := range map[string]struct {
		constraints []string
		mounts      []mount.Mount
		labels      map[string]string
		want        bool
	}{
		"a healthy machine":       {constraints: []string{NotOnLostNodes}},
		"no data":                 {constraints: []string{NotOnLostNodes}, labels: failed, want: true},
		"a placement":             {constraints: []string{"node.hostname==b"}, labels: failed},
		"a plain volume":          {constraints: append(PinnedTo("b"), NotOnLostNodes), labels: failed},
		"a volume that has moved": {mounts: volume, labels: failed, want: true},
		"a volume that has not":   {mounts: volume, labels: stillWrites},
	} {
		s := &Service{}
		s.Spec.TaskTemplate = swarm.TaskSpec{
			Placement: &swarm.Placement{Constraints: c.constraints}, ContainerSpec: &swarm.ContainerSpec{Mounts: c.mounts},
		}
		node := swarm.Node{Spec: swarm.NodeSpec{Annotations: swarm.Annotations{Labels: c.labels}}}
		if got := s.hasLeft(node); got != c.want {
			t.Errorf("with %s, hasLeft = %t, want %t", name, got, c.want)
		}
	}
}
