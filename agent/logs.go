package agent

import (
	"fmt"
	"strings"

	"github.com/hashicorp/go-hclog"

	"waypoint/cluster"
	"waypoint/fsm/state"
	"waypoint/internal/logfile"
	"waypoint/internal/logs/collect"
	"waypoint/internal/logs/drain"
	"waypoint/internal/logs/history"
	rpclogs "waypoint/rpc/logs"
)

// LogConfig is the part of Config about the logs that a node keeps: the audit log, and the lines of apps.
type LogConfig struct {
	Audit   AuditConfig
	History history.Limits
	Drains  DrainConfig
}

// DrainConfig has the URLs to which a node sends the lines of apps. They may hold secrets.
type DrainConfig struct {
	Loki, OTLP, Syslog string
	Buffer             uint // MiB for each; 0: drain.DefaultBuffer
}

// nodeLogs are the logs that a node keeps.
type nodeLogs struct {
	audit *logfile.Log // nil: off
	lines *collect.Collector
}

// targets returns the valid targets, and calls wrong for the others.
func (c DrainConfig) targets(wrong func(flag, value, problem string)) (list []*drain.Target) {
	for _, d := range []struct{ kind, url string }{{drain.Loki, c.Loki}, {drain.OTLP, c.OTLP}, {drain.Syslog, c.Syslog}} {
		if d.url == "" || strings.HasPrefix(d.url, "@") { // a file that only a start reads
			continue
		}
		if target, err := drain.Parse(d.kind, d.url); err != nil {
			wrong("log-drain-"+d.kind, "...", err.Error())
		} else {
			list = append(list, target)
		}
	}
	return list
}

// logMistakes calls wrong for each mistake in the settings of the history and of drains.
func (c LogConfig) logMistakes(wrong func(flag, value, problem string)) {
	if _, err := c.History.Duration(); err != nil {
		wrong("log-history", c.History.Age, err.Error())
	}
	if size := c.History.Size; size != 0 && size < history.MinSize {
		wrong("log-history-size", fmt.Sprint(size), fmt.Sprintf("use at least %dMB", history.MinSize))
	}
	c.Drains.targets(wrong)
}

// newCollector makes the part that keeps the lines of apps and sends them to drains.
func newCollector(cfg Config, c *cluster.Cluster, store *state.Store, logger hclog.Logger) *collect.Collector {
	catalog := rpclogs.Catalog{Store: store, Self: c.Self, ReadBarrier: c.Consensus.ReadBarrier}
	return collect.New(collect.Config{
		DataDir: cfg.DataDir, History: cfg.History, Buffer: cfg.Drains.Buffer,
		Targets: cfg.Drains.targets(func(flag, _, problem string) { logger.Error("a log drain is off", "setting", flag, "error", problem) }),
		Self:    c.Self, Others: catalog.Others, Peer: c.Peers.Peer, Describe: catalog.Describe, Destroyed: catalog.Destroyed, Exists: catalog.Exists,
		Now: c.Consensus.Clock.Now, Logger: logger,
	})
}
