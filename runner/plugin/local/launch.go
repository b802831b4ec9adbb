package local

import (
	"cmp"
	"maps"
	"os"
	"regexp"
	"runtime"
	"slices"
	"strconv"
	"strings"

	"waypoint/internal/rank"
	"waypoint/runner/plugin"
)

// launch is how to start an instance of a deployment, now and after a reboot. It contains
// the entrypoint's token.
type launch struct {
	Entrypoint string     `json:"entrypoint"` // path of the program
	Command    []string   `json:"command"`
	Dir        string     `json:"dir"`
	Env        []string   `json:"env"`
	Servers    []string   `json:"servers"` // host:port
	Restart    string     `json:"restart"`
	Log        string     `json:"log"`
	StopSignal string     `json:"stop_signal,omitempty"` // empty for TERM
	Class      rank.Class `json:"class,omitempty"`       // empty before release 0.4
}

const (
	// envDeployment is set for an instance and its child processes, so that they can be recognized.
	envDeployment = "WAYPOINT_DEPLOYMENT_ID"
	// always is the default restart policy.
	always = "always"
	// maxLog is the size at which the entrypoint rotates a log, in bytes. It keeps one
	// older file.
	maxLog = 10 << 20
)

func newLaunch(req *plugin.DeployRequest, body *Body) (*launch, error) {
	entrypoint, err := req.Entrypoint.Binary(runtime.GOOS, runtime.GOARCH)
	if err != nil {
		return nil, err
	}
	restart, err := req.Lifetime.Restart(body.Restart)
	if err != nil {
		return nil, err
	}
	l := &launch{
		Entrypoint: entrypoint,
		Command:    body.Command,
		Dir:        body.Dir,
		Env:        commandEnviron(body.Env, req.Port),
		Servers:    req.Entrypoint.ServerAddrs,
		Restart:    restart,
		Log:        body.Log,
		StopSignal: body.StopSignal,
		Class:      req.App.Class(false),
	}
	l.Restart = cmp.Or(l.Restart, always)
	l.Env = append(l.Env,
		"WAYPOINT_SERVER_CA="+req.Entrypoint.ServerCA,
		envDeployment+"="+req.ID,
		"WAYPOINT_ENTRYPOINT_TOKEN="+req.Entrypoint.Token,
		"WAYPOINT_ENTRYPOINT_RESTART="+l.Restart,
		plugin.EnvStopSignal+"="+l.StopSignal,
		"WAYPOINT_ENTRYPOINT_ROTATE_BYTES="+strconv.Itoa(maxLog),
	)
	if req.Entrypoint.OwnAddress {
		l.Env = append(l.Env, plugin.EnvOwnAddress+"=1")
	}
	for name, value := range req.Lifetime.Environment() {
		l.Env = append(l.Env, name+"="+value)
	}
	return l, nil
}

// port returns the port that the instance is to use, or "" if the entrypoint chooses one.
func (l *launch) port() string {
	for _, entry := range l.Env {
		if port, ok := strings.CutPrefix(entry, "PORT="); ok {
			return port
		}
	}
	return ""
}

// checkPort returns an error if another process listens on the instance's port.
func (l *launch) checkPort() error {
	if port := l.port(); port != "" {
		return plugin.CheckPort(port)
	}
	return nil
}

// shellVariable matches the variables that every shell passes on.
var shellVariable = regexp.MustCompile(`^[a-zA-Z_][a-zA-Z0-9_]*=`)

// environ returns the environment of the entrypoint. The environment passes through the shell that runs the gate
// script, and shells drop variables with names such as "a.b". So these variables travel as the values of others,
// which the entrypoint unpacks.
func (l *launch) environ() []string {
	env := slices.Clone(l.Env)
	for i, entry := range env {
		if !shellVariable.MatchString(entry) {
			env[i] = "WAYPOINT_ENTRYPOINT_VARIABLE_" + strconv.Itoa(i) + "=" + entry
		}
	}
	// Without a score of its own, the instance would inherit the protection of the runner.
	env = append(env, plugin.OOMScoreVariable(cmp.Or(l.Class, rank.App)))
	return append(env, "WAYPOINT_SERVER_ADDR="+strings.Join(l.Servers, ","))
}

// commandEnviron returns the environment of the command. It does not inherit that of the runner,
// which may contain the secrets of the user who deploys.
func commandEnviron(extra map[string]string, port int) []string {
	env := map[string]string{"PATH": "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"}
	for _, name := range []string{"PATH", "HOME", "LANG", "TZ"} {
		if value, ok := os.LookupEnv(name); ok {
			env[name] = value
		}
	}
	if port != 0 {
		env["PORT"] = strconv.Itoa(port)
	}
	maps.Copy(env, extra)
	list := make([]string, 0, len(env))
	for _, name := range slices.Sorted(maps.Keys(env)) {
		list = append(list, name+"="+env[name])
	}
	return list
}
