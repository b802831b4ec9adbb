package projectfile

import (
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"

	"waypoint/api/deploymentpb"
	"waypoint/api/hostnamepb"
)

const served = `
project = "shop"
app "web" {
  url {
    port    = 8080
    private = true
  }
  health {
    http     = "/healthz"
    interval = "5s"
    start    = "2m"
  }
  workspace "staging" {
    url { auto_hostname = false }
  }
  workspace "batch" {
    url { enabled = false }
    health { command = ["true"] }
  }
}
`

func TestServiceOfAnApp(t *testing.T) {
	health := &deploymentpb.HealthCheck{Http: "/healthz", Interval: durationpb.New(5 * time.Second)}
	start := durationpb.New(2 * time.Minute)
	for workspace, want := range map[string]*deploymentpb.Service{
		"default": {Port: 8080, Private: true, OwnAddress: true, Health: health, StartTimeout: start},
		"staging": {NoHostname: true, OwnAddress: true, Health: health, StartTimeout: start},
		"batch":   {Worker: true, NoHostname: true, Health: &deploymentpb.HealthCheck{Command: []string{"true"}}},
	} {
		if got := load(t, served, nil, workspace).App("web").Service; !proto.Equal(got, want) {
			t.Errorf("%s: service is %v, want %v", workspace, got, want)
		}
	}
}

func TestRulesOfAWorkspace(t *testing.T) {
	const file = `
project = "shop"
app "web" {
  url {
    compress   = true
    error_page = "<p>Sorry"
    htpasswd   = workspace.name == "staging" ? "ann:{SHA}5en6G6MezRroT3XKqkdPOmY/BfQ=" : null
    allow      = workspace.name == "staging" ? ["10.0.0.0/8"] : null
  }
  workspace "test" {
    url { maintenance_page = "<p>Soon" }
  }
  workspace "fixed" {
    url { concurrency = 8 }
  }
  workspace "free" {
    url { concurrency = "unlimited" }
  }
}
`
	for workspace, want := range map[string]*hostnamepb.Rules{
		"default": {Compress: true, ErrorPage: "<p>Sorry"},
		"staging": {Compress: true, ErrorPage: "<p>Sorry", Htpasswd: "ann:{SHA}5en6G6MezRroT3XKqkdPOmY/BfQ=", Allow: []string{"10.0.0.0/8"}},
		"fixed":   {Concurrency: 8},
		"free":    {UnlimitedConcurrency: true},
		"test":    {MaintenancePage: "<p>Soon"},
	} {
		if got := load(t, file, nil, workspace).App("web").Rules; !proto.Equal(got, want) {
			t.Errorf("%s: rules are %v, want %v", workspace, got, want)
		}
	}
}

func TestInvalidServices(t *testing.T) {
	for name, c := range map[string]struct{ block, says string }{
		"port":            {"url {\n port = 70000 \n}", "waypoint.hcl:4,9: Invalid port"},
		"unknown":         {"url {\n hostname = true \n}", `waypoint.hcl:4,2: Unsupported argument`},
		"two checks":      {"health {\n http = \"/\" \n tcp = true \n}", "waypoint.hcl:3,1: Invalid health check: Set exactly one of http, tcp, command and image."},
		"no check":        {"health {\n interval = \"5s\" \n}", "waypoint.hcl:3,1: Invalid health check"},
		"relative path":   {"health {\n http = \"healthz\" \n}", "waypoint.hcl:4,9: Invalid path"},
		"URL as host":     {"health {\n http = \"/\" \n host = \"http://shop\" \n}", "waypoint.hcl:5,9: Invalid host"},
		"host of a port":  {"health {\n tcp = true \n host = \"shop\" \n}", "waypoint.hcl:5,9: Host without a request"},
		"duration":        {"health {\n tcp = true \n timeout = \"2\" \n}", `waypoint.hcl:5,12: Invalid duration: "timeout" must be a duration`},
		"worker's port":   {"url {\n enabled = false \n}\nhealth {\n tcp = true \n}", "waypoint.hcl:6,1: Health check without a port"},
		"port of the app": {"health {\n tcp = true \n}\nworkspace \"default\" {\n url {\n enabled = false \n}\n}", "waypoint.hcl:7,2: Health check without a port"},
		"password":        {"url {\n htpasswd = \"ann:secret\" \n}", "waypoint.hcl:4,13: Invalid htpasswd"},
		"no concurrency":  {"url {\n concurrency = 0 \n}", "waypoint.hcl:4,16: Invalid concurrency"},
		"no users":        {"url {\n htpasswd = \"\" \n}", "There is no user"},
		"stale consent":   {"url {\n login = true\n removed_guards = [\"login\"] \n}", "take it out of removed_guards"},
		"unknown guard":   {"url {\n removed_guards = [\"Login\"] \n}", "is no guard"},
		"name of users":   {"url {\n htpasswd = \".htpasswd\" \n}", "not its name"},
		"no networks":     {"url {\n allow = [] \n}", "waypoint.hcl:4,10: Invalid networks"},
		"network":         {"url {\n allow = [\"10.0.0.0/33\"] \n}", `"10.0.0.0/33" is not a network`},
		"name of a page":  {"url {\n error_page = \"50x.html\" \n}", `use file("page.html")`},
		"large page":      {"url {\n maintenance_page = \"" + strings.Repeat("<p>", 50_000) + "\" \n}", "at most 128 KiB"},
		"other workspace": {"workspace \"x\" {\n url {\n port = 0 \n}\n}", "waypoint.hcl:5,9: Invalid port"},
	} {
		_, err := LoadProject(write(t, "project = \"shop\"\napp \"web\" {\n"+c.block+"\n}\n"), Options{})
		if err == nil || !strings.Contains(err.Error(), c.says) {
			t.Errorf("%s: %v", name, err)
		}
	}
}
