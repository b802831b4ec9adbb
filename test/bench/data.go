package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"waypoint/test/data"
	"waypoint/test/harness"
)

// dataName is the benchmark that needs machines.
const dataName = "data"

// measureData injects faults into the same three machines, while a guest writes to their database. It leaves those to test/data
// that take long and pause writes as one of these does, or not at all.
func (o options) measureData(ctx context.Context, shared *harness.Cluster) (rows []row, err error) {
	dir, err := os.MkdirTemp(shared.Dir, dataName)
	if err != nil {
		return nil, err
	}
	logf := func(format string, args ...any) {
		if o.verbose {
			fmt.Fprintln(os.Stderr, time.Now().Format(time.TimeOnly), fmt.Sprintf(format, args...))
		}
	}
	site, err := data.Start(ctx, shared.Bin, dir, logf)
	if site != nil {
		defer func() { err = errors.Join(err, site.Close(context.WithoutCancel(ctx))) }()
	}
	if err == nil {
		err = site.Deploy(ctx, "examples/guestbook", "")
	}
	if err != nil {
		return nil, err
	}
	for _, fault := range []data.Fault{
		data.PrimaryOff(), data.Switchover(), data.PrimaryKilled(), data.ProxyKilled(), data.PatroniPaused(), data.DiskFull(),
		data.PrimaryFrozen(), data.CutOff(), data.SynchronousOff(), data.TwoOff(), data.LeaderKilled().Lasting(),
	} {
		begin := time.Now()
		result, err := site.Try(ctx, fault)
		if err != nil {
			logf("%s", site.Logs(ctx, begin))
			return rows, fmt.Errorf("%s: %w", fault.Name, err)
		}
		logf("%s", result)
		rows = append(rows, o.dataRows(fault, result)...)
	}
	return rows, nil
}

func (o options) dataRows(fault data.Fault, result data.Result) []row {
	name := dataName + ": " + fault.Name
	pause := row{name: name + ": pause", unit: "s", samples: []float64{result.Pause.Seconds()}}
	if fault.Bar > 0 {
		pause.bar = bar{atMost, fault.Bar.Seconds()}
	}
	rows := []row{pause, {name: name + ": lost", unit: "rows", samples: []float64{float64(result.Lost)}, bar: bar{neverAbove, 0}}}
	if o.verbose && result.Failover {
		rows = append(rows, row{name: name + ": old primary out of recovery", unit: "s", samples: []float64{result.Deposed.Seconds()}})
	}
	return rows
}
