package tags

import (
	"testing"

	"waypoint/api/deploymentpb"
	"waypoint/api/recipepb"
)

func TestAppsWithOneTagInTheFileKeepTheFollowedOne(t *testing.T) {
	own := &deploymentpb.Storage{FileImage: "shop:1.2.3", Image: "shop:1.3.1"}
	serving := []*recipepb.Recipe{
		{Origin: &deploymentpb.Origin{Name: "redis:7"}},
		{Origin: &deploymentpb.Origin{Name: "shop:1.3.0", FileName: "shop:1.2.3"}},
	}
	for _, c := range []struct {
		name         string
		storage      *deploymentpb.Storage
		inFile, want string
	}{
		{"an app that has followed", own, "docker.io/library/shop:1.2.3", "shop:1.3.1"},
		{"a new app", nil, "shop:1.2.3", "shop:1.3.0"},
		{"a changed tag", own, "shop:1.2.4", ""},
		{"an app that has not followed", nil, "redis:7", ""},
		{"an own build", nil, "", ""},
	} {
		if got := Followed(c.storage, serving, c.inFile); got != c.want {
			t.Errorf("%s gets %q, want %q", c.name, got, c.want)
		}
	}
}
