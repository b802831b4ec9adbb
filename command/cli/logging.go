package cli

import (
	"github.com/hashicorp/go-hclog"
	"github.com/posener/complete"

	"waypoint/agent"
)

// Logging holds the flags for logs on standard error.
type Logging struct{ level, format string }

// LogFlags adds -log-level, with level as its default, and -log-format.
func LogFlags(f *Flags, level string) *Logging {
	l := &Logging{}
	f.String(&l.level, "log-level", level, complete.PredictSet("trace", "debug", "info", "warn", "error", "off"),
		"log `level`: trace, debug, info, warn, error or off")
	f.String(&l.format, "log-format", "text", complete.PredictSet("text", "json"), "log `format`: text or json")
	return l
}

// JobLogFlags adds the flags for the log of a runner inside the command.
func JobLogFlags(f *Flags) *Logging {
	l := LogFlags(f, "error")
	f.SetGroup(LoggingGroup, "log-level", "log-format")
	return l
}

// Mistakes returns an error for each flag with an invalid value.
func (l *Logging) Mistakes() []*agent.SettingError {
	var mistakes []*agent.SettingError
	if hclog.LevelFromString(l.level) == hclog.NoLevel {
		mistakes = append(mistakes, &agent.SettingError{
			Flag:    "log-level",
			Value:   l.level,
			Problem: "use trace, debug, info, warn, error or off",
		})
	}
	if l.format != "text" && l.format != "json" {
		mistakes = append(mistakes, &agent.SettingError{
			Flag:    "log-format",
			Value:   l.format,
			Problem: "use text or json",
		})
	}
	return mistakes
}

// Logger returns a logger that writes to standard error, or a usage error if a flag is invalid.
func (l *Logging) Logger(env *Env, name string) (hclog.Logger, error) {
	if wrong := l.Mistakes(); len(wrong) > 0 {
		return nil, Usagef("%v", wrong[0])
	}
	return hclog.New(&hclog.LoggerOptions{
		Name:       name,
		Level:      hclog.LevelFromString(l.level),
		Output:     env.Stderr,
		JSONFormat: l.format == "json",
	}), nil
}
