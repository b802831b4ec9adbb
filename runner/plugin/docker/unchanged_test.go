package docker

import (
	"encoding/json"
	"testing"

	"waypoint/runner/plugin"
	"waypoint/test/must"
)

// If the data or the digest of a deployment changed with an upgrade, the next "up" would restart an unchanged app.
func TestDeploymentsKeepTheirDataAndDigests(t *testing.T) {
	const withEverything = `{"swarm":"s","node":"n","volumes":{"data":"shop_data.ID","web-db":"shop_web-db"},` +
		`"image_volumes":["web-db:/db"],"copies":{"shop_data.ID":{"id":"ID","dir":"/run/ID"}},"shared":["shop_data.ID"],` +
		`"binds":{"./a:/a":{"volumes":["shop_dir-a:/a"]},"./b:/b":{"bind":"/old/b:/b"}},"overlay":true}`
	everything := Body{
		Volumes: []string{"data:/data"}, ExternalVolumes: []string{"other:/other:ro"}, ScratchPath: []string{"/tmp"},
		Binds: []string{"./a:/a", "./b:/b", "/srv:/srv"}, Container: &Tuning{CreateBinds: true},
	}
	for _, test := range []struct {
		body         Body
		data, digest string
	}{
		{Body{}, `{"engine":"e"}`, "c77e02fa27fb5e7fabdc635e8d5f3467190a7360bfc570f3298c0e0dcfc08a68"},
		{Body{Volumes: []string{}, Binds: []string{}}, `{"engine":"e"}`, "b42e67fe65e03df808d2d4df603ef669961ad4c5ec3b1cb55d6995b2142b226f"},
		{everything, withEverything, "d2a00a00c9a8c1d804660e7250283d3b3a95738b1a747585bf80e69804f528ee"},
		{Body{Binds: []string{"/conf:/conf:ro"}}, `{"binds":{"/conf:/conf:ro":{"baked":true}}}`, ""},
		{Body{Binds: []string{"./conf:/conf:ro"}}, `{"engine":"e"}`, ""},
	} {
		data, err := decodeData([]byte(test.data))
		must.NoError(t, err)
		if encoded, err := json.Marshal(data); err != nil || string(encoded) != test.data {
			t.Errorf("the data is %s, %v; want %s", encoded, err, test.data)
		}
		req := &plugin.DeployRequest{
			App:      plugin.App{Project: "shop", Name: "web", Workspace: "default", Dir: "/shop"},
			Artifact: &plugin.Artifact{Image: &plugin.Image{Digest: "sha256:1"}},
		}
		test.body.applyPlan(data)
		if got := settingsDigest(t.Context(), nil, req, &test.body, "d1"); got != test.digest {
			t.Errorf("the digest is %q, want %q", got, test.digest)
		}
	}
}
