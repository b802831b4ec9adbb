package agent

import (
	"fmt"
	"strings"

	"github.com/hashicorp/go-hclog"

	"waypoint/cluster"
	"waypoint/fsm/state"
	"waypoint/internal/logs/collect"
	"waypoint/internal/logs/drain"
	"waypoint/internal/logs/history"
	rpclogs "waypoint/rpc/logs"
)

// DrainConfig has the URLs of the log drains, to which a node sends the lines of apps. The URLs may hold secrets.
type DrainConfig struct {
	Loki, OTLP, Syslog string
	Buffer             uint // MiB for each log drain; the default is drain.DefaultBuffer
}

// targets returns the valid targets, and calls wrong for each URL that is not valid.
func (c DrainConfig) targets(wrong func(flag, value, problem string)) (list []*drain.Target) {
	drains := []struct{ kind, url string }{
		{drain.Loki, c.Loki},
		{drain.OTLP, c.OTLP},
		{drain.Syslog, c.Syslog},
	}
	for _, d := range drains {
		// "@FILE" names a file with the URL. Only a server that starts reads the file, a mere check does not.
		if d.url == "" || strings.HasPrefix(d.url, "@") {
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
func (c Config) logMistakes(wrong func(flag, value, problem string)) {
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
	targets := cfg.Drains.targets(func(flag, _, problem string) {
		logger.Error("a log drain is off", "setting", flag, "error", problem)
	})
	return collect.New(collect.Config{
		DataDir:   cfg.DataDir,
		History:   cfg.History,
		Buffer:    cfg.Drains.Buffer,
		Targets:   targets,
		Self:      c.Self,
		Others:    catalog.Others,
		Peer:      c.Peers.Peer,
		Describe:  catalog.Describe,
		Destroyed: catalog.Destroyed,
		Exists:    catalog.Exists,
		Now:       c.Consensus.Clock.Now,
		Logger:    logger,
	})
}
