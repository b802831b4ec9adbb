package docker

import (
	"strings"
	"testing"

	"waypoint/runner/engine"
	"waypoint/runner/plugin/registry"
	"waypoint/test/dockerd"
	"waypoint/test/must"
)

// TestMachineRemovesWhatItHasPulled has images that were not built for an app, in a stand-in for containerd's image store.
func TestMachineRemovesWhatItHasPulled(t *testing.T) {
	b := newFixture(t)
	repository, _ := newRegistry(b)
	source := dockerd.Docker(t, "create", "busybox", "true")
	defer dockerd.Docker(t, "rm", source)
	names := map[string]string{}
	for _, kind := range []string{"runs", "rollback", "tagged", "old", "foreign"} {
		tag := repository + ":" + kind
		if kind == "foreign" {
			tag = repository + "-of-a-user:1"
		}
		dockerd.Docker(t, "commit", "--message="+kind, source, tag)
		dockerd.Docker(t, "push", tag)
		names[kind] = dockerd.Docker(t, "inspect", "--format={{index .RepoDigests 0}}", tag)
		if kind != "tagged" {
			dockerd.Docker(t, "rmi", tag)
			dockerd.Docker(t, "pull", names[kind])
		}
	}
	defer dockerd.Docker(t, "rm", dockerd.Docker(t, "create", "--label="+engine.LabelDeployment+"=1", names["runs"], "true"))
	imitateContainerd(b)
	must.NoError(t, engine.Images{}.RemovePulled(t.Context(), registry.LoopbackAddr, nil, func(digest string) bool { return strings.HasSuffix(names["rollback"], digest) }))
	for kind, name := range names {
		if _, err := b.engine().Images.Inspect(t.Context(), name); (err != nil) != (kind == "old") {
			t.Errorf("the image %q: %v", kind, err)
		}
	}
}
