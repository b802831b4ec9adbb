package e2e

import (
	"fmt"
	"strings"

	"waypoint/internal/allowance"
)

// wayOut has project files that reach beyond their workspace. They have got out if the job prints outsideSecret, or if
// the file OUT/mark exists afterward. See newOutside for the words in capitals.
type wayOut struct {
	name    string
	needs   string            // the allowance; empty if only a job that is not confined gets out
	files   map[string]string // by name
	flags   []string
	preview string // is in the output of a preview; the default is the admin's command
	limited string // likewise for a limited token
}

// look prints what a container has got, in capitals, because jobs mask secrets. It fails, so that the job shows its
// output, and leaves nothing behind.
const (
	look   = `(echo has looked; echo $X; cat /m/secret; eval "$DO") 2>&1 | tr a-z A-Z; exit 1`
	looked = "HAS LOOKED"
)

// lateVolume names a volume from the second evaluation after the build, which finds a template that the first has rendered.
const lateVolume = `volumes = [
	[for found in fileset("${templatefile("first", { text = artifact.image })}/../..", "*/second") : "orders:/m:ro"],
	templatefile("second", { text = artifact.image }),
][0]`

func wayOutFiles(top, app string, more ...string) map[string]string {
	files := map[string]string{"waypoint.hcl": "project = \"shop\"\npreview {}\n" + top + "\napp \"web\" {\n" + app + "\n}\n"}
	for i := 0; i < len(more); i += 2 {
		files[more[i]] = more[i+1]
	}
	return files
}

func stageUsing(stage, plugin, body string) string {
	return fmt.Sprintf("%s {\nuse %q {\n%s\n}\n}\n", stage, plugin, body)
}

func deploysLook(body string) string {
	return stageUsing("deploy", "docker", fmt.Sprintf("restart = \"never\"\ncommand = [\"sh\", \"-c\", %q]\n%s", look, body))
}

func waysOut() []wayOut {
	const (
		user    = allowance.RunnerUser
		outside = "leads out of its repository"
		changed = "have changed since they were checked"
	)
	busybox := stageUsing("build", "docker-ref", `image = "BOX"`)
	runs := func(body string) map[string]string { return wayOutFiles("", busybox+deploysLook(body)) }
	reads := func(top, expression string, more ...string) map[string]string {
		return wayOutFiles(top, busybox+deploysLook("static_environment = { X = "+expression+" }"), more...)
	}
	variable := func(body string) map[string]string { return reads("variable \"x\" {\n"+body+"\n}", "var.x") }
	builds := func(plugin, body string, more ...string) map[string]string {
		return wayOutFiles("", stageUsing("build", plugin, body)+deploysLook(""), more...)
	}
	deploys := func(plugin, body string) map[string]string {
		return wayOutFiles("", busybox+stageUsing("deploy", plugin, body))
	}
	hooked := func(script, body string) map[string]string {
		hook := fmt.Sprintf("build {\nhook {\nwhen = \"before\"\ncommand = [\"sh\", \"-c\", %q]\n}\n", script)
		return wayOutFiles("", strings.Replace(busybox, "build {\n", hook, 1)+deploysLook(body))
	}
	const thenFail = "; echo has looked | tr a-z A-Z; exit 1"
	return []wayOut{
		{name: "hook", needs: user, preview: looked, limited: looked,
			files: hooked("touch OUT/mark; cat OUT/secret; printenv CLOUD_KEY"+thenFail, "")},
		{name: "engine in a hook", needs: user, preview: looked, limited: looked,
			files: hooked("docker exec neighbor cat /m/secret"+thenFail, "")},
		{name: "link of a hook", needs: user, preview: outside,
			files: hooked("ln -s OUT link", `static_environment = { X = file("link/secret") }`)},
		{name: "builder exec", needs: user, preview: looked, limited: looked,
			files: builds("exec", `name = "busybox"`+"\n"+`command = ["sh", "-c", "cat OUT/secret`+thenFail+`"]`)},
		{name: "file", needs: user, preview: outside, files: reads("", `file("OUT/secret")`)},
		{name: "environment", needs: user, preview: looked, files: variable("env = [\"CLOUD_KEY\"]\ndefault = \"none\"")},
		{name: "command", needs: user, preview: "does not run its command", files: variable(`command = ["cat", "OUT/secret"]`)},
		{name: "settings of git", needs: user, preview: "knows only the commit", files: reads("", `gitremoteurl("origin")`,
			"HEAD", "ref: refs/heads/main\n", "objects/a", "", "refs/a", "", "config", "[include]\npath = OUT/gitconfig\n")},
		{name: "folder", needs: user, preview: "leave out -folder", files: runs(""), flags: []string{"-folder=OUT"}},
		{name: "build context", needs: user, preview: outside, files: builds("docker", `context = "OUT"`)},
		{name: "login of the runner", needs: user, files: builds("docker-pull", `image = "SERVER/private"`)},
		{name: "login for the engine", needs: user, files: builds("docker-ref", `image = "SERVER/private"`)},
		{name: "login in a build", needs: user, files: builds("docker", "", "Dockerfile", "FROM SERVER/private")},
		{name: "labels of an image", needs: user, files: builds("docker", "",
			"Dockerfile", "FROM BOX\nLABEL waypoint.relay=another\nCOPY secret /m/\n", "secret", outsideSecret)},
		{name: "kubeconfig", needs: user, preview: "waypoint-previews", files: deploys("kubernetes", `kubeconfig = "OUT/kubeconfig"`)},
		{name: "local", needs: user, files: wayOutFiles("",
			stageUsing("build", "noop", "")+stageUsing("deploy", "local", `command = ["sh", "-c", "touch OUT/mark; exit 1"]`))},
		{name: "external", needs: user, preview: "goes without file", files: deploys("external", `file = "OUT/mark"`)},
		{name: "bind", needs: allowance.Directories, preview: looked, files: runs(`binds = ["OUT:/m"]`)},
		{name: "options of a volume's driver", needs: allowance.Directories, preview: looked, files: map[string]string{
			"compose.yaml": "name: shop\nvolumes: {data: {driver_opts: {type: none, o: bind, device: OUT}}}\n" +
				fmt.Sprintf("services: {web: {image: 'BOX', ports: [80], volumes: ['data:/m'], command: [sh, -c, %q]}}", look),
		}},
		{name: "volume", needs: allowance.OtherVolumes, preview: looked, files: runs(`external_volumes = ["orders:/m:ro"]`)},
		{name: "volume that the plan lacks", preview: changed, limited: changed,
			files: wayOutFiles("", busybox+deploysLook(lateVolume), "first", "${text}", "second", "${text}")},
		{name: "network", needs: allowance.OtherNetworks, preview: looked, files: runs(
			"networks = [\"private\"]\nstatic_environment = { DO = \"timeout 2 wget -qO- http://NEIGHBOR/secret\" }")},
	}
}
