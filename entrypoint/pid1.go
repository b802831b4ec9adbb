package entrypoint

import (
	"fmt"
	"os"
	"syscall"

	"waypoint/entrypoint/child"
	"waypoint/internal/pid1"
)

// yieldToInit looks whether the command is an init system that needs our place as PID 1. It cannot get a PID
// namespace of its own: that takes CAP_SYS_ADMIN, which containers do not have.
//
// An entrypoint that works as a plain init has nothing to offer to such a command, and replaces itself by the
// command. Otherwise yieldToInit returns a warning, or "" for other commands. The command is started despite the
// warning, and reports itself whether it can run.
func yieldToInit(cfg Config) (warning string) {
	if os.Getpid() != 1 {
		return ""
	}
	dir, _ := os.Getwd() // after an error, only absolute names are found
	name := pid1.Command{Argv: cfg.Argv, Path: child.Getenv(cfg.Env, "PATH"), Dir: dir, Read: pid1.ReadLocal}.Init()
	if name == "" {
		return ""
	}
	if cfg.Disable || len(cfg.Addrs) == 0 && !cfg.RequireConfig {
		path, err := child.LookPath(cfg.Env, cfg.Argv[0])
		if err == nil {
			err = syscall.Exec(path, cfg.Argv, cfg.Env)
		}
		return fmt.Sprintf("cannot make %s PID 1: %v", name, err)
	}
	return fmt.Sprintf("the command starts %s, which runs only as PID 1, and that is the entrypoint: "+
		"add disable_entrypoint = true to the app's block in the project file, or set %s=1", name, EnvDisable)
}
