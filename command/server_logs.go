package command

import (
	"fmt"
	"io"

	"github.com/posener/complete"

	"waypoint/agent"
	"waypoint/api/clusterpb"
	"waypoint/command/output"
	"waypoint/internal/amount"
	"waypoint/internal/logs/drain"
	"waypoint/internal/logs/history"
)

// appLogFlags adds the settings of a server's log history and drains. remembered introduces the first value of one
// that the server remembers.
func appLogFlags(f *flags, cfg *agent.LogConfig, remembered string) {
	f.String(&cfg.History.Age, "log-history", "", complete.PredictSet("7d", history.Off), "keep the log lines of apps on disk for this `duration`, like 7d; off removes them"+remembered+history.Off)
	sizeFlag(f, &cfg.History.Size, "log-history-size", 0, "remove the oldest of these lines when they have this `size`: MiB, or like 1GB"+remembered+"5GB")
	const fromFile = "; @file reads it from a file"
	f.String(&cfg.Drains.Loki, "log-drain-loki", "", complete.PredictAnything, "send the log lines of apps to Loki at this `url`"+fromFile)
	f.String(&cfg.Drains.OTLP, "log-drain-otlp", "", complete.PredictAnything, "send them by OTLP over HTTP to this `url`"+fromFile)
	f.String(&cfg.Drains.Syslog, "log-drain-syslog", "", complete.PredictAnything, "send them by syslog to this `url`, tls://host:port or tcp://host:port"+fromFile)
	sizeFlag(f, &cfg.Drains.Buffer, "log-drain-buffer", drain.DefaultBuffer, "keep lines of this `size` on disk for each drain while its target fails: MiB, or like 1GB")
}

// readDrainURLs replaces "@file" by the URL in that file.
func readDrainURLs(env *Env, cfg *agent.DrainConfig) (err error) {
	for _, url := range []*string{&cfg.Loki, &cfg.OTLP, &cfg.Syslog} {
		if *url, err = readTrimmed(env, *url); err != nil {
			return invalidSettings(err)
		}
	}
	return nil
}

// showLogStatus prints the log history and the drains of the members that have any.
func showLogStatus(w io.Writer, env *Env, members []*clusterpb.Member) error {
	table, rows := output.NewTable("NAME", "LOGS", "STATE", "LOST", "PROBLEM"), 0
	for _, m := range members {
		if h := m.GetLogs().GetHistory(); h != nil {
			state := "empty"
			if h.GetOldest() != nil {
				state = amount.Bytes(h.GetBytes()) + ", the oldest from " + output.Ago(env.Now(), h.GetOldest())
			}
			table.Row(m.GetNode().GetName(), "history", state, fmt.Sprint(h.GetLostLines()), h.GetError())
			rows++
		}
		for _, d := range m.GetLogs().GetDrains() {
			table.Row(m.GetNode().GetName(), d.GetName(), fmt.Sprintf("%d sent, %d waiting", d.GetSentLines(), d.GetWaitingLines()), fmt.Sprint(d.GetLostLines()), d.GetError())
			rows++
		}
	}
	if rows == 0 {
		return nil
	}
	fmt.Fprintln(w)
	return orHint(table, "")(w)
}
