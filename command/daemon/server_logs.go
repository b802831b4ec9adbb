package daemon

import (
	"github.com/posener/complete"

	"waypoint/agent"
	"waypoint/command/cli"
	"waypoint/internal/logs/drain"
	"waypoint/internal/logs/history"
)

// appLogFlags adds the settings of a server's log history and drains. remembered introduces the first value of one
// that the server remembers.
func appLogFlags(f *cli.Flags, cfg *agent.Config, remembered string) {
	f.String(&cfg.History.Age, "log-history", "", complete.PredictSet("7d", history.Off), "keep the log lines of apps on disk for this `duration`, like 7d; off removes them"+remembered+history.Off)
	f.Size(&cfg.History.Size, "log-history-size", 0, "remove the oldest of these lines when they have this `size`: MiB, or like 1GB"+remembered+"5GB")
	const fromFile = "; @file reads it from a file"
	f.String(&cfg.Drains.Loki, "log-drain-loki", "", complete.PredictAnything, "send the log lines of apps to Loki at this `url`"+fromFile)
	f.String(&cfg.Drains.OTLP, "log-drain-otlp", "", complete.PredictAnything, "send them by OTLP over HTTP to this `url`"+fromFile)
	f.String(&cfg.Drains.Syslog, "log-drain-syslog", "", complete.PredictAnything, "send them by syslog to this `url`, tls://host:port or tcp://host:port"+fromFile)
	f.Size(&cfg.Drains.Buffer, "log-drain-buffer", drain.DefaultBuffer, "keep lines of this `size` on disk for each drain while its target fails: MiB, or like 1GB")
}

// readDrainURLs replaces "@file" by the URL in that file.
func readDrainURLs(env *cli.Env, cfg *agent.DrainConfig) (err error) {
	for _, url := range []*string{&cfg.Loki, &cfg.OTLP, &cfg.Syslog} {
		if *url, err = cli.ReadTrimmed(env, *url); err != nil {
			return cli.InvalidSettings(err)
		}
	}
	return nil
}
