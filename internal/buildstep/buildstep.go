// Package buildstep finds the processes of builds on a machine, and ranks them for the kernel's OOM killer. Runners and
// the machine service share it. It must not know what is built, or which limits builds get.
package buildstep

import (
	"cmp"
	"encoding/json"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"waypoint/internal/rank"
)

const (
	// ReasonFile says why the machine service has last killed all builds, in words that can follow "because".
	ReasonFile = "/run/waypoint-killed-builds"
	// runcDir has a directory for each container that root has started with runc's defaults, as BuildKit does.
	runcDir = "/run/runc"
)

// Step is a RUN instruction that BuildKit is running. The engine's API does not list it as a container.
type Step struct {
	ID      string
	cgroups map[string]string // the directories by controller; that of cgroup v2 has the key ""
}

// List returns the steps of the engine that has its data in dataDir. It finds none unless the caller is root.
func List(dataDir string) []Step {
	var steps []Step
	bundles, _ := os.ReadDir(filepath.Join(dataDir, "buildkit", "executor"))
	for _, bundle := range bundles {
		var state struct {
			Cgroups map[string]string `json:"cgroup_paths"`
		}
		text, err := os.ReadFile(filepath.Join(runcDir, bundle.Name(), "state.json"))
		if err == nil && json.Unmarshal(text, &state) == nil && len(state.Cgroups) > 0 {
			steps = append(steps, Step{ID: bundle.Name(), cgroups: state.Cgroups})
		}
	}
	return steps
}

// Cgroup returns the directory of the step's cgroup for a controller, such as "memory".
func (s Step) Cgroup(controller string) string { return cmp.Or(s.cgroups[controller], s.cgroups[""]) }

// Rank gives the step's processes the score of builds. They have inherited that of the engine, which protects them.
func (s Step) Rank() {
	for _, pid := range Processes(s.Cgroup("pids")) {
		Rank(pid)
	}
}

// Processes returns the processes of the cgroup in a directory. It returns none if the cgroup is gone.
func Processes(dir string) []int {
	var pids []int
	text, _ := os.ReadFile(filepath.Join(dir, "cgroup.procs"))
	for field := range strings.FieldsSeq(string(text)) {
		pid, err := strconv.Atoi(field)
		if err == nil && pid > 0 { // A process of another PID namespace is listed as 0.
			pids = append(pids, pid)
		}
	}
	return pids
}

// Rank raises the oom_score_adj of a process to that of builds. It does nothing if the process has ended, or outside
// of Linux.
func Rank(pid int) {
	if score(pid) < buildScore() {
		_ = os.WriteFile(scoreFile(pid), []byte(strconv.Itoa(buildScore())), 0)
	}
}

// IsRanked reports whether a process has the score of builds, which no other child of a runner has.
func IsRanked(pid int) bool { return score(pid) == buildScore() }

// buildScore is just above the score of the class, which the previews of the platform "local" have too.
func buildScore() int { return rank.Build.OOMScoreAdj() + 1 }

func score(pid int) int {
	text, _ := os.ReadFile(scoreFile(pid))
	n, _ := strconv.Atoi(strings.TrimSpace(string(text)))
	return n
}

func scoreFile(pid int) string { return "/proc/" + strconv.Itoa(pid) + "/oom_score_adj" }
