package projectfile

import (
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"

	"waypoint/api/previewpb"
	"waypoint/test/must"
)

func TestBothKindsOfFilesKnowPreviews(t *testing.T) {
	want := &previewpb.Settings{From: "staging", Prepare: []string{"sh", "-c", "wipe $DB"}, PrepareApp: "web", Public: true, Label: "show me", Limit: 3, Idle: durationpb.New(30 * time.Minute)}
	want.MemoryBytes, want.CpuMillicores, want.PidsLimit = 3<<30, 1500, 300
	for name, text := range map[string]string{
		FileName: `project = "p"
preview {
  from    = "staging"
  prepare = ["sh", "-c", "wipe $DB"]
  label   = "show me"
  limit   = 3
  public  = true
  idle    = "30m"
  memory  = "3GB"
  cpu     = 1.5
  pids_limit = 300
}
variable "number" {
  env     = ["WAYPOINT_PREVIEW"]
  default = ""
}
app "web" {
  config { env = { MAIL = workspace.preview && var.number == "7" ? "off" : "" } }
}`,
		"compose.yaml": `name: p
x-waypoint:
  preview: {from: staging, prepare: [sh, -c, "wipe $$DB"], app: web, label: show me, limit: 3, public: true, idle: 30m,
    memory: 3g, cpu: 1.5, pids_limit: 300}
services:
  cache: {image: busybox}
  web:
    image: busybox
    environment: {MAIL: "${WAYPOINT_PREVIEW:+off}"}`,
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			put(t, dir, map[string]string{name: text})
			path := In(dir, Options{})
			got, err := LoadPreviews(path, Options{})
			must.NoError(t, err)
			if !proto.Equal(got, want) {
				t.Errorf("the block is %v, want %v", got, want)
			}
			for number, mail := range map[uint64]string{0: "", 7: "off"} {
				p := loadFile(t, path, Options{Workspace: "pr-7", Preview: number})
				if got := p.App("web").Env["MAIL"] + p.App("web").staticEnvironment()["MAIL"]; got != mail || !proto.Equal(p.Previews, want) || len(p.Warnings) > 0 {
					t.Errorf("with the number %d: MAIL is %q, the block %v, the warnings %v", number, got, p.Previews, p.Warnings)
				}
			}
		})
	}
}

func TestMistakesInThePreviewBlock(t *testing.T) {
	for body, want := range map[string]string{
		`limit = 0`:                        "1 to 100 previews",
		`memory = "512"`:                   "at least 6MB",
		`cpu = 0`:                          "number of cores",
		`pids_limit = -1`:                  "number of processes",
		`idle = "soon"`:                    "duration",
		`from = "a b"`:                     "must begin with a letter",
		`from = var.x`:                     "Variables",
		`prepare = ["x"]`:                  "web, api",
		`app = "web"`:                      `add "prepare"`,
		"prepare = [\"x\"]\napp = \"old\"": `no app "old"`,
	} {
		path := write(t, "project = \"p\"\napp \"web\" {}\napp \"api\" {}\npreview {\n"+body+"\n}\n")
		if _, err := LoadPreviews(path, Options{}); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: the error is %v, want %q", body, err, want)
		}
	}
}
