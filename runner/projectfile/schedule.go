package projectfile

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/hashicorp/hcl/v2"
	"google.golang.org/protobuf/types/known/durationpb"

	"waypoint/api/deploymentpb"
	"waypoint/internal/cron"
	"waypoint/internal/hclfile"
	"waypoint/internal/redact"
)

// maxScheduleArgs is how many words the API takes for a command.
const maxScheduleArgs = 256

// scheduleBlock runs a command at set times in an instance of the version that serves. See [schedules](../guides/schedules.md).
type scheduleBlock struct {
	Name             string    `hcl:"name,label"`
	NameRange        hcl.Range `hcl:"name,label_range"`
	Cron             string    `hcl:"cron"` // minute, hour, day of month, month and day of week, as in "0 3 * * *", or a name like "@daily"
	CronRange        hcl.Range `hcl:"cron,attr_value_range"`
	Command          []string  `hcl:"command"` // the program and its arguments
	CommandRange     hcl.Range `hcl:"command,attr_value_range"`
	TimeZone         string    `hcl:"time_zone,optional"` // of cron, such as "Europe/Berlin"; default: "UTC"
	TimeZoneRange    hcl.Range `hcl:"time_zone,attr_value_range"`
	Overlap          string    `hcl:"overlap,optional"` // for a run that is due before the last one has ended: "skip" (default), "queue" or "allow"
	OverlapRange     hcl.Range `hcl:"overlap,attr_value_range"`
	Timeout          string    `hcl:"timeout,optional"` // after which a run is stopped; default: "1h"
	TimeoutRange     hcl.Range `hcl:"timeout,attr_value_range"`
	StartWithin      string    `hcl:"start_within,optional"` // how late a run may start; default: "1h"
	StartWithinRange hcl.Range `hcl:"start_within,attr_value_range"`
}

// applySchedules sets the schedules of an app. The blocks of a workspace replace those with the same names.
func (a *App) applySchedules(blocks []scheduleBlock, secrets map[string]string) hcl.Diagnostics {
	var diags hcl.Diagnostics
	for i, block := range blocks {
		if slices.ContainsFunc(blocks[:i], func(other scheduleBlock) bool { return other.Name == block.Name }) {
			diags = append(diags, hclfile.Invalid(block.NameRange, "Duplicate schedule", "The app already has a schedule "+strconv.Quote(block.Name)+"."))
		}
		a.Schedules = slices.DeleteFunc(a.Schedules, func(old *deploymentpb.ScheduleSpec) bool { return old.GetName() == block.Name })
		if len(a.Schedules) == deploymentpb.MaxSchedules {
			return append(diags, hclfile.Invalid(block.NameRange, "Too many schedules", fmt.Sprintf("An app can have at most %d.", deploymentpb.MaxSchedules)))
		}
		spec, d := block.spec()
		diags = slices.Concat(diags, d, block.checkCommand(spec, secrets))
		a.Schedules = append(a.Schedules, spec)
	}
	return diags
}

// checkSchedules refuses schedules that nothing could start.
func (a *App) checkSchedules(at hcl.Range) hcl.Diagnostics {
	if !a.NoEntrypoint || len(a.Schedules) == 0 {
		return nil
	}
	return hcl.Diagnostics{hclfile.Invalid(at, "Schedule without the entrypoint", "The entrypoint starts scheduled commands. Remove disable_entrypoint, or the app's schedule blocks.")}
}

func (b *scheduleBlock) spec() (*deploymentpb.ScheduleSpec, hcl.Diagnostics) {
	diags := checkName(b.Name, "schedule", b.NameRange)
	spec := &deploymentpb.ScheduleSpec{Name: b.Name, Cron: strings.Join(strings.Fields(b.Cron), " "), TimeZone: cmp.Or(b.TimeZone, "UTC"), Command: b.Command}
	if _, err := cron.Zone(spec.GetTimeZone()); err != nil {
		diags = append(diags, hclfile.Invalid(b.TimeZoneRange, "Unknown time zone", "There is no zone "+strconv.Quote(b.TimeZone)+`. Use a name like "Europe/Berlin" or "UTC".`))
	}
	if _, err := cron.Parse(spec.GetCron(), "UTC"); err != nil {
		diags = append(diags, hclfile.Invalid(b.CronRange, "Invalid cron expression", strconv.Quote(b.Cron)+": "+err.Error()+"."))
	}
	switch b.Overlap {
	case "", "skip":
		spec.Overlap = deploymentpb.Overlap_OVERLAP_SKIP
	case "queue":
		spec.Overlap = deploymentpb.Overlap_OVERLAP_QUEUE
	case "allow":
		spec.Overlap = deploymentpb.Overlap_OVERLAP_ALLOW
	default:
		diags = append(diags, hclfile.Invalid(b.OverlapRange, "Invalid overlap", `This must be "skip", "queue" or "allow".`))
	}
	limit := func(name, text string, at hcl.Range) *durationpb.Duration {
		value, d := duration(name, text, at)
		if diags = append(diags, d...); value.AsDuration() > deploymentpb.MaxScheduleTime {
			diags = append(diags, hclfile.Invalid(at, "Invalid duration", strconv.Quote(name)+` can be at most a week, "168h".`))
		}
		return cmp.Or(value, durationpb.New(time.Hour))
	}
	spec.Timeout, spec.StartWithin = limit("timeout", b.Timeout, b.TimeoutRange), limit("start_within", b.StartWithin, b.StartWithinRange)
	return spec, diags
}

func (b *scheduleBlock) checkCommand(spec *deploymentpb.ScheduleSpec, secrets map[string]string) hcl.Diagnostics {
	refuse := func(detail string) hcl.Diagnostics {
		return hcl.Diagnostics{hclfile.Invalid(b.CommandRange, "Invalid command", detail)}
	}
	switch {
	case len(b.Command) == 0 || b.Command[0] == "":
		return refuse(`Name a program and its arguments, as in ["bin/report", "--daily"].`)
	case len(b.Command) > maxScheduleArgs || spec.CommandSize() > deploymentpb.MaxScheduleCommand:
		return refuse(fmt.Sprintf("It can have at most %d words and %d bytes. Put the rest into a script.", maxScheduleArgs, deploymentpb.MaxScheduleCommand))
	}
	line, hidden := strings.Join(b.Command, " "), redact.New(io.Discard)
	var found []string
	for name, value := range secrets {
		if hidden.Hide([]string{value}); hidden.Text(line) != line {
			found = append(found, name)
		}
	}
	if len(found) > 0 {
		return refuse("It has the value of the sensitive variable " + strconv.Quote(slices.Min(found)) + ", and viewers can read commands. " +
			"Pass it in env of the config block, or give the variable sensitive = false.")
	}
	return nil
}
