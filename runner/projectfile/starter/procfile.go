package starter

import (
	"regexp"
	"slices"
	"strings"

	"waypoint/errs"
	"waypoint/runner/projectfile"
)

const backingProcessWarning = "the process %s of the Procfile is left out, because the app's image lacks its program: " +
	`for a database, see "waypoint help databases"`

var backingProgram = regexp.MustCompile(
	`^(\w+=\S* +)*(exec +)?(\S*/)?((redis|valkey)-server|postgres|pg_ctl|mysqld(_safe)?|mongod|memcached|elasticsearch|mail(hog|pit|catcher))(\s|$)`)

// withProcfile returns the sources with the commands of their Procfile, if they have one.
func (s sources) withProcfile() (sources, error) {
	if !s.has("Procfile") {
		return s, nil
	}
	text, err := s.read("Procfile")
	if err == nil {
		s.processNames, s.processes, err = parseProcfile(string(text))
	}
	return s, err
}

// workers returns the names of the processes that keep running beside the web server. By Heroku's conventions, the
// others run once.
func (s sources) workers() []string {
	isOther := func(name string) bool {
		return slices.Contains([]string{"web", "release", "console", "rake"}, name) || slices.Contains(s.backingProcesses(), name)
	}
	return slices.DeleteFunc(slices.Clone(s.processNames), isOther)
}

// backingProcesses returns the names of the processes that start a service for development, which the app's image lacks.
func (s sources) backingProcesses() []string {
	isOwn := func(name string) bool { return name == "web" || !backingProgram.MatchString(s.processes[name]) }
	return slices.DeleteFunc(slices.Clone(s.processNames), isOwn)
}

// followProcfile gives the server the commands of the Procfile for its workers and its releases.
func (v *server) followProcfile() {
	for _, name := range v.src.workers() {
		line := v.src.processes[name]
		if strings.HasPrefix(line, "rq ") { // It would look for Redis on localhost.
			line = `RQ_REDIS_URL="$REDIS_URL" ` + line
		}
		v.Workers = append(v.Workers, worker{v.unusedName(name), shell(line)})
	}
	for _, name := range v.src.backingProcesses() {
		if strings.Contains(v.src.processes[name], "redis-server") {
			v.addDatabase(redis, "REDIS_URL")
		} else {
			v.warn(backingProcessWarning, name)
		}
	}
	if line := v.src.processes["release"]; line != "" {
		v.Migration = shell(line)
	}
}

// fromProcfile proposes buildpacks for sources of an unknown kind. They read the commands, so later changes take effect.
func (s sources) fromProcfile() (*Project, error) {
	var apps []app
	if s.processes["web"] != "" {
		apps = append(apps, app{Name: "web", ProcessType: "web"})
	}
	for _, name := range s.workers() {
		apps = append(apps, app{Name: name, ProcessType: name, IsWorker: true})
	}
	if len(apps) == 0 {
		apps = []app{{Name: "web"}}
	}
	apps[0].RunsRelease = s.processes["release"] != ""
	return s.withBuildpacks("with the processes of the Procfile, which buildpacks build.", apps...)
}

// parseProcfile returns the names of a Procfile's processes in their order, each once, and their commands.
func parseProcfile(procfile string) (names []string, commands map[string]string, err error) {
	process := regexp.MustCompile(`^([\w-]+)\s*:\s*(\S.*)`)
	commands = map[string]string{}
	for i, line := range strings.Split(procfile, "\n") {
		line = strings.TrimSpace(line)
		if line == "" || strings.HasPrefix(line, "#") {
			continue
		}
		match := process.FindStringSubmatch(line)
		if match == nil {
			return nil, nil, errs.New(errs.Invalid, `line %d of the Procfile must have the form "NAME: COMMAND"`, i+1)
		}
		// Heroku's buildpack changes names in this way.
		name := strings.ReplaceAll(strings.ToLower(match[1]), "_", "-")
		if !projectfile.ValidName(name) {
			return nil, nil, errs.New(errs.Invalid, "line %d of the Procfile: a name %s", i+1, projectfile.NameRule)
		}
		if commands[name] == "" {
			names = append(names, name)
		}
		commands[name] = match[2]
	}
	return names, commands, nil
}
