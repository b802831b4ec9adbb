package external

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"waypoint/errs"
	"waypoint/runner/plugin"
)

// body is a decoded body.
type body struct{ Body }

func (b body) Decode(target any, _ map[string]map[string]string) error {
	*target.(*Body) = b.Body
	return nil
}

func request(b Body, output *bytes.Buffer) *plugin.DeployRequest {
	return &plugin.DeployRequest{
		Body: body{b}, Artifact: &plugin.Artifact{Description: "shop/web:3"}, ID: "01D", Port: 8080, Output: output,
		Entrypoint: plugin.Entrypoint{
			Binary:      func(string, string) (string, error) { return "", nil },
			ServerAddrs: []string{"10.0.0.1:9701", "10.0.0.2:9701"}, ServerCA: "sha256:4a6f", Token: "secret",
		},
	}
}

const want = `PORT=8080
WAYPOINT_DEPLOYMENT_ID=01D
WAYPOINT_ENTRYPOINT_TOKEN=secret
WAYPOINT_SERVER_ADDR=10.0.0.1:9701,10.0.0.2:9701
WAYPOINT_SERVER_CA=sha256:4a6f
`

func TestEnvironmentIsPrinted(t *testing.T) {
	var output bytes.Buffer
	req := request(Body{Instances: 2}, &output)
	plan, err := Platform{}.Plan(t.Context(), req)
	if err != nil || plan.Instances != 2 || !plan.Entrypoint || plan.HostBound {
		t.Fatalf("plan is %+v, %v", plan, err)
	}
	if _, err := (Platform{}).Deploy(t.Context(), req); err != nil {
		t.Fatal(err)
	}
	if text := output.String(); !strings.HasSuffix(text, want) {
		t.Errorf("output is %q, want %q at its end", text, want)
	}
}

func TestEnvironmentIsWrittenToAFile(t *testing.T) {
	var output bytes.Buffer
	req := request(Body{File: "web.env"}, &output)
	req.App.Dir = t.TempDir()
	if _, err := (Platform{}).Deploy(t.Context(), req); err != nil {
		t.Fatal(err)
	}
	path := filepath.Join(req.App.Dir, "web.env")
	text, err := os.ReadFile(path)
	if err != nil || string(text) != want {
		t.Errorf("file has %q, %v; want %q", text, err, want)
	}
	if info, err := os.Stat(path); err != nil || info.Mode().Perm() != 0o600 {
		t.Errorf("file is %v, %v; want mode 0600", info, err)
	}
	if strings.Contains(output.String(), "secret") {
		t.Errorf("the output has the token: %q", output.String())
	}
}

func TestInvalidBodies(t *testing.T) {
	for want, change := range map[string]func(*plugin.DeployRequest){
		"instances must be":  func(r *plugin.DeployRequest) { r.Body = body{Body{Instances: -1}} },
		"absolute path":      func(r *plugin.DeployRequest) { r.Body, r.App.Temporary = body{Body{File: "web.env"}}, true },
		"disable_entrypoint": func(r *plugin.DeployRequest) { r.Entrypoint.Binary = nil },
	} {
		req := request(Body{}, &bytes.Buffer{})
		change(req)
		if _, err := (Platform{}).Plan(t.Context(), req); !errs.Is(err, errs.Invalid) || !strings.Contains(err.Error(), want) {
			t.Errorf("error is %v, want %q", err, want)
		}
	}
}
