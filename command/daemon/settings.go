package daemon

import (
	"errors"
	"flag"
	"fmt"
	"slices"
	"strings"

	"github.com/hashicorp/go-hclog"
	"github.com/posener/complete"

	"waypoint/agent"
	"waypoint/command/agentfile"
	"waypoint/command/cli"
	"waypoint/internal/hclfile"
)

const settingsHelp = `Flags such as -log-level=debug can also be set in the environment (WAYPOINT_LOG_LEVEL=debug) and in configuration files (log_level = "debug"). Flags override the environment, which overrides files. SIGHUP reloads the files.`

// settings are the flags of an agent: a server node or a runner. Each flag is also an
// argument of the configuration file ("log_level" for -log-level) and an environment
// variable (WAYPOINT_LOG_LEVEL), except those in flagsOnly.
type settings struct {
	*cli.Flags
	files []string
	from  map[string]hclfile.Position // where files have set arguments that are in use
	check func() []*agent.SettingError
	// isStored says that some are in files or the environment, from where the next start takes
	// them again.
	isStored bool
}

func newSettings() *settings {
	s := &settings{Flags: cli.NewFlags()}
	s.List(&s.files, "config", complete.PredictFiles("*"), "configuration `file`, or a directory of .hcl files; may be repeated")
	return s
}

func flagsOnly() []string { return []string{"config", "context", "json", "timeout"} }

// argumentName returns the name of a flag in a configuration file.
func argumentName(flag string) string { return strings.ReplaceAll(flag, "-", "_") }

// variableName returns the environment variable for a flag.
func (s *settings) variableName(flag string) string {
	prefix := "WAYPOINT_"
	if s.GroupOf(flag) == cli.ConnectionGroup {
		prefix = "WAYPOINT_SERVER_"
	}
	return prefix + strings.ToUpper(argumentName(flag))
}

// each calls fn for each flag that can be set in a configuration file.
func (s *settings) each(fn func(*flag.Flag)) {
	s.FlagSet.VisitAll(func(fl *flag.Flag) {
		if !slices.Contains(flagsOnly(), fl.Name) {
			fn(fl)
		}
	})
}

// load sets the flags of s, which is new, from the configuration files, the environment
// and the command line of given. Later ones override earlier ones.
func (s *settings) load(env *cli.Env, given *settings) error {
	if err := s.readFiles(env, given.files); err != nil {
		return cli.InvalidSettings(err)
	}
	if err := s.readEnvironment(env); err != nil {
		return cli.InvalidSettings(err)
	}
	if given.IsSet("context") { // it replaces the whole connection
		s.each(func(fl *flag.Flag) {
			if s.GroupOf(fl.Name) == cli.ConnectionGroup {
				_ = fl.Value.Set("")
			}
		})
	}
	if _, err := s.Parse(given.Args, false); err != nil {
		return err
	}
	s.FlagSet.Visit(func(fl *flag.Flag) { delete(s.from, argumentName(fl.Name)) })
	return nil
}

// verify returns all mistakes as one error.
func (s *settings) verify() error {
	mistakes, err := s.validate()
	if len(mistakes) > 0 {
		err = errors.Join(mistakes, err)
	}
	isStored := func(mistake *agent.SettingError) bool { return s.isStored && !s.IsSet(mistake.Flag) }
	switch {
	case err == nil:
		return nil
	case slices.ContainsFunc(s.check(), isStored):
		return cli.InvalidSettings(err)
	}
	return cli.Usagef("%v", err)
}

// validate returns the mistakes in files and all others.
func (s *settings) validate() (inFiles hclfile.Mistakes, others error) {
	for _, err := range s.check() {
		if at, ok := s.from[argumentName(err.Flag)]; ok {
			inFiles = append(inFiles, hclfile.Mistake{Position: at, Message: "Invalid value: " + err.Problem})
		} else {
			others = errors.Join(others, err)
		}
	}
	return inFiles, others
}

func (s *settings) readFiles(env *cli.Env, files []string) (err error) {
	var arguments []agentfile.Setting
	s.each(func(fl *flag.Flag) {
		isSize := cli.IsSizeFlag(fl)
		arguments = append(arguments, agentfile.Setting{Name: argumentName(fl.Name), Value: fl.Value.(flag.Getter), IsSize: isSize})
	})
	s.isStored = len(files) > 0
	paths := make([]string, len(files))
	for i, file := range files {
		paths[i] = env.Path(file)
	}
	s.from, err = agentfile.Read(paths, arguments)
	return err
}

func (s *settings) readEnvironment(env *cli.Env) (err error) {
	s.each(func(fl *flag.Flag) {
		name := s.variableName(fl.Name)
		text := env.Getenv(name)
		if text == "" {
			return
		}
		s.isStored = true
		texts := []string{text}
		if _, isMap := fl.Value.(flag.Getter).Get().(map[string]string); isMap {
			texts = cli.SplitList(text)
		}
		for _, text := range texts {
			if problem := fl.Value.Set(text); problem != nil {
				err = fmt.Errorf("invalid value of %s: %q: %w", name, text, problem)
			}
		}
		delete(s.from, argumentName(fl.Name))
	})
	return err
}

// apply makes the changes in next effective. Most need a restart, which it logs.
func (s *settings) apply(next *settings, logger hclog.Logger) {
	var restart []string
	s.each(func(fl *flag.Flag) {
		value := next.FlagSet.Lookup(fl.Name).Value.String()
		switch {
		case value == fl.Value.String():
		case fl.Name == "log-level":
			logger.SetLevel(hclog.LevelFromString(value))
			logger.Info("changed the log level", "from", fl.Value, "to", value)
			_ = fl.Value.Set(value) // was valid in next
		case fl.Name == "bootstrap", fl.Name == "join-token": // only matter at the first start
		default:
			restart = append(restart, argumentName(fl.Name))
		}
	})
	if len(restart) > 0 {
		logger.Warn("some changed settings take effect after a restart", "settings", restart)
	}
	logger.Info("reloaded the configuration")
}
