package runner_test

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"waypoint/api/jobpb"
	"waypoint/runner"
	"waypoint/runner/plugin"
	"waypoint/runner/plugin/docker"
	"waypoint/runner/projectfile"
	"waypoint/runner/projectfile/eval"
	"waypoint/test/must"
)

// stage returns a block with a plugin. In its body, ";" is the end of a line.
func stage(name, plugin, body string) string {
	return name + " {\nuse \"" + plugin + "\" {\n" + strings.ReplaceAll(body, ";", "\n") + "\n}\n}\n"
}

// checkValues returns what is found in the body of an app.
func checkValues(t *testing.T, app string, options runner.CheckOptions) error {
	t.Helper()
	path := filepath.Join(t.TempDir(), projectfile.FileName)
	must.NoError(t, os.WriteFile(path, []byte("project = \"shop\"\nvariable \"x\" { default = 0 }\napp \"web\" {\n"+app+"\n}\n"), 0o600))
	must.NoError(t, os.WriteFile(filepath.Join(filepath.Dir(path), "Dockerfile"), nil, 0o600))
	project, err := projectfile.LoadProject(path, projectfile.Options{})
	must.NoError(t, err)
	defer project.Close()
	table, err := runner.BuiltIn()
	must.NoError(t, err)
	must.NoError(t, errors.Join(runner.Check(project.Apps, table)...))
	return errors.Join(runner.CheckValues(project, project.Apps, table, options)...)
}

func TestWrongValuesAreFoundBeforeTheBuild(t *testing.T) {
	image, program := stage("build", "docker", ""), stage("build", "exec", `command = ["make"]`)
	push := func(body string) string {
		return "build {\nuse \"docker\" {}\n" + stage("registry", "docker", body) + "}\n"
	}
	deploy := func(plugin, body string) string { return image + stage("deploy", plugin, body) }
	release := func(body string) string {
		return deploy("kubernetes", `namespace = "a"`) + stage("release", "kubernetes", body)
	}
	for app, want := range map[string]string{
		stage("build", "docker", `network = "bridge"`):                     "waypoint.hcl:5,5: use \"docker\": network must be",
		stage("build", "docker", `dockerfile = "web.Dockerfile"`):          "web.Dockerfile: set dockerfile",
		stage("build", "docker", `context = "src"`):                        "src: correct context",
		stage("build", "docker-pull", `image = "Shop"`):                    "an image is like",
		stage("build", "docker-ref", `image = "shop"; tag = "a/b c"`):      "an image is like",
		stage("build", "pack", `builder = "Heroku 24"`):                    "an image is like",
		stage("build", "exec", `command = []`):                             "the command is empty",
		stage("build", "files", `path = "out"; workdir = "app"`):           "workdir must be an absolute path",
		push(`image = artifact.image; tag = "a b"`):                        "an image is like",
		push(`image = "shop"; encoded_auth = "user:password"`):             "encoded_auth must be base64",
		push(`image = "shop"; encoded_auth = filebase64("auth.json")`):     "auth.json: no such file",
		deploy("docker", `command = "npm start"`):                          `waypoint.hcl:11,11: Unsuitable value type: "command" has the wrong type`,
		deploy("docker", `command = artifact.image`):                       "Write a list",
		deploy("docker", `replicas = var.x`):                               "replicas must be",
		deploy("docker", `volumes = [artifact.tag, "data"]`):               `"data" is not of the form`,
		deploy("docker", `resources = { cpu = artifact.tag, ram = "1G" }`): `not "ram"`,
		deploy("docker", "") + `backup { volume = "data" }`:                `writes to no volume "data"`,
		program + stage("deploy", "docker", ""):                            "makes no container image",
		stage("deploy", "kubernetes", ""):                                  "makes no container image",
		deploy("local", ""):                                                "set command",
		program + stage("deploy", "local", `stop_signal = "HALT"`):         "stop_signal must be",
		program + stage("deploy", "local", `disable_entrypoint = true`):    "needs the entrypoint",
		deploy("docker", `static_environment = { "A=B" = "" }`):            "cannot be the name of a variable",
		program + stage("deploy", "local", `env = { "A=B" = "" }`):         "cannot be the name of a variable",
		deploy("external", "instances = -1"):                               "instances must be",
		deploy("kubernetes", `namespace = "Shop"`):                         `namespace "Shop" is invalid`,
		deploy("kubernetes", `cpu { limit = "one" }`):                      "must be a quantity",
		deploy("kubernetes", `cpu {}; cpu {}`):                             "Only one cpu block",
		deploy("kubernetes", `pod {; container { name = "a_b" }; }`):       `name "a_b" is invalid`,
		deploy("docker", "") + stage("release", "kubernetes", ""):          "does not run in Kubernetes",
		release(`namespace = "b"`):                                         "namespace of the deploy block",
		release(`port = 70000`):                                            "port must be from 1 to 65535",
		release(`ingress "http" { path = "api" }`):                         `path must begin with "/"`,

		deploy("docker", "disable_entrypoint = true") + `url { allow = ["10.0.0.0/8"] }`: "do not pass the URL service",
	} {
		if err := checkValues(t, app, runner.CheckOptions{Operation: jobpb.Operation_OPERATION_UP}); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s\n%v, want %q", app, err, want)
		}
	}
}

func TestValuesThatAreKnownLaterPass(t *testing.T) {
	image := stage("build", "docker", "")
	hook := "release {\nhook {\nwhen = \"before\"\ncommand = [\"make\"]\n}\n}\n"
	up := runner.CheckOptions{Operation: jobpb.Operation_OPERATION_UP}
	unknown := runner.CheckOptions{Operation: jobpb.Operation_OPERATION_UP, Unknown: eval.Unknown{Variables: []string{"x"}, Git: true}}
	for app, options := range map[string]runner.CheckOptions{
		image + stage("deploy", "docker", `command = distinct(split(":", join(":", split("/", artifact.image))))`): up,
		image + stage("deploy", "docker", `user = file("user")`) + hook:                                            up,
		stage("build", "docker", `dockerfile = "made"`) + hook:                                                     up,
		stage("build", "docker", `context = var.x`):                                                                unknown,
		stage("build", "docker", `context = "git@example.com:shop.git"`):                                           up,
		image + stage("deploy", "local", `command = [artifact.image]`):                                             up,
		stage("build", "exec", `command = ["make"]`) + stage("deploy", "local", `env = { V = file("out") }`):       up,
		stage("build", "exec", `command = ["make"]; name = var.x`) + stage("deploy", "docker", ""):                 unknown,
		stage("build", "docker-ref", `image = var.x; tag = gitrefpretty()`):                                        unknown,
		stage("build", "files", `path = "out"; base = var.x; user = "www"`):                                        unknown,
		image + stage("deploy", "kubernetes", `autoscale { max_replicas = var.x }`):                                unknown,
		image + stage("deploy", "docker", "replicas = 0"):                                                          {Operation: jobpb.Operation_OPERATION_BUILD},
		stage("build", "exec", `command = []`) + stage("deploy", "docker", ""):                                     {Operation: jobpb.Operation_OPERATION_DEPLOY},
	} {
		if err := checkValues(t, app, options); err != nil {
			t.Errorf("%s\n%v", app, err)
		}
	}
}

func TestUpBuildsNothingForWrongValues(t *testing.T) {
	b := newFixture(t, 15*time.Second, 1)
	b.project(stage("build", "exec", `command = ["touch", "built"]; name = "image"`) + stage("deploy", "docker", `restart = "unless-stopped"`))
	b.start(func(c *runner.Config) { c.Plugins.Platforms = map[string]plugin.Platform{"docker": docker.Platform{}} })
	job := b.ended(b.submit(b.spec(jobpb.Operation_OPERATION_UP)), jobpb.State_STATE_FAILED)
	if _, err := os.Stat(filepath.Join(b.dir, "built")); err == nil || !strings.Contains(job.GetError(), "restart must be") {
		t.Errorf("the build's file: %v; the job's error: %s", err, job.GetError())
	}
}

func TestAVolumeBlockMustNameAVolumeOfAnApp(t *testing.T) {
	deploy := stage("deploy", "docker", `volumes = ["data:/data"]; binds = ["./files/db:/db"]; keep_image_volumes = true`)
	for name, isKnown := range map[string]bool{"data": true, "dir-files": true, "web-var-lib": true, "dat": false} {
		// The text ends the app's block, and checkValues ends that of the volume.
		err := checkValues(t, deploy+"}\nvolume \""+name+"\" {\ncopies = 3", runner.CheckOptions{})
		refused := err != nil && strings.HasPrefix(err.Error(), `waypoint.hcl:12,8: no app has a volume "`+name)
		if (isKnown && err != nil) || (!isKnown && !refused) {
			t.Errorf("volume %s: the error is %v", name, err)
		}
	}
}

func TestADirectoryOfTheProjectCanHaveABackupBlock(t *testing.T) {
	app := stage("build", "docker", "") + stage("deploy", "docker", `binds = ["./files/new:/new"]; volumes = ["seed:/seed:ro"]`)
	options := runner.CheckOptions{Operation: jobpb.Operation_OPERATION_UP}
	for name, isValid := range map[string]bool{"dir-files-new": true, "dir-other": false, "seed": false} {
		if err := checkValues(t, app+`backup { volume = "`+name+`" }`, options); (err == nil) != isValid {
			t.Errorf("%s: %v", name, err)
		}
	}
}
