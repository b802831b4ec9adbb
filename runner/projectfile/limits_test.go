package projectfile

import (
	"strings"
	"testing"
)

func TestWhatServersWouldRefuseIsAMistake(t *testing.T) {
	long := func(n string) string { return `format("%` + n + `s", "x")` }
	for block, want := range map[string]string{
		`config { max_unavailable = "all" }`:                          "waypoint.hcl:3,28: Invalid max_unavailable",
		`config { max_unavailable = "101%" }`:                         "Invalid max_unavailable",
		`config { max_unavailable = 0 }`:                              "Invalid max_unavailable",
		`config { max_unavailable = "100%" }`:                         "",
		`config { signal = "HUP" }`:                                   "Signal without effect",
		`config { reload = "signal" }`:                                "Missing signal",
		`config { file_change_signal = "KILL" }`:                      "waypoint.hcl:3,31: Invalid signal",
		`config { file_change_signal = "sigusr1" }`:                   "",
		`config { env = { A = "\u0000" } }`:                           "has a NUL byte",
		`config { env = { A = ` + long("65536") + ` } }`:              "",
		`config { env = { A = ` + long("65537") + ` } }`:              `The variable "A" has 65537 bytes`,
		`config { file = { "/a" = ` + long("65537") + ` } }`:          `The file "/a" has 65537 bytes`,
		`config { env = { for i in range(513) : i => "" } }`:          "513 variables",
		`health { command = [` + long("4096") + `] }`:                 "The command of the health check has 4097 bytes",
		"config {\nfile \"/a\" {\ncontent = 1\nowner = \"a b\"\n}\n}": "Invalid owner",

		`config { env = { for i in range(5) : i => ` + long("60000") + ` } }`: "The configuration of this app has 300000 bytes",
	} {
		_, err := LoadProject(write(t, "project = \"p\"\napp \"x\" {\n"+block+"\n}\n"), Options{})
		if want == "" && err != nil || want != "" && (err == nil || !strings.Contains(err.Error(), want)) {
			t.Errorf("%s\n%v, want %q", block, err, want)
		}
	}
}

func TestASignalInAWorkspaceGetsOneWarning(t *testing.T) {
	const file = "project = \"p\"\nconfig {\nworkspace \"prod\" {\nfile_change_signal = \"HUP\"\n}\n}\n" +
		"app \"x\" {}\napp \"y\" {}\n"
	project, err := LoadProject(write(t, file), Options{})
	if err != nil {
		t.Fatal(err)
	}
	defer project.Close()
	if len(project.Warnings) != 1 || !strings.Contains(project.Warnings.Error(), "waypoint.hcl:4,22: file_change_signal") {
		t.Errorf("the warnings are %v", project.Warnings)
	}
}
