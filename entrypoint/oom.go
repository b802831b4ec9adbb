package entrypoint

import (
	"os"
	"strconv"
	"strings"

	"waypoint/entrypoint/child"
)

const (
	oomScoreFile = "/proc/self/oom_score_adj"
	maxOOMScore  = 1000
)

// RaiseOOMScore raises the oom_score_adj of this process to the value of EnvOOMScoreAdj. The command, exec sessions and
// an init system all inherit the score, before they can start a process of their own. A failure is only a warning.
//
// Call it before environ.Hide, after which only root may write the score.
func (c *Config) RaiseOOMScore(environ []string) {
	text := child.Getenv(environ, EnvOOMScoreAdj)
	if text == "" {
		return
	}
	wanted, err := strconv.Atoi(text)
	if err != nil || wanted < 0 || wanted > maxOOMScore {
		c.warn("%s: %q is not a number from 0 to %d; keeping the score", EnvOOMScoreAdj, text, maxOOMScore)
		return
	}
	content, err := os.ReadFile(oomScoreFile)
	if err != nil {
		return // The system has no such score.
	}
	current, err := strconv.Atoi(strings.TrimSpace(string(content)))
	if err != nil || current >= wanted {
		return
	}
	if err := os.WriteFile(oomScoreFile, []byte(strconv.Itoa(wanted)), 0); err != nil {
		c.warn("%s: %v; keeping the score", EnvOOMScoreAdj, err)
	}
}
