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

// scheduleBlock runs a command at set times, in one instance of the version that serves requests. The label of the
// block is the name of the schedule. See [schedules](../guides/logs.md#run-a-command-on-a-schedule).
type scheduleBlock struct {
	Name      string    `hcl:"name,label"`
	NameRange hcl.Range `hcl:"name,label_range"`
	// Cron says when the command runs. It has the minute, hour, day of the month, month and day of the week, as in
	// `"0 3 * * *"`, or it is a name such as `"@daily"`.
	Cron      string    `hcl:"cron"`
	CronRange hcl.Range `hcl:"cron,attr_value_range"`
	// Command is the program and its arguments.
	Command      []string  `hcl:"command"`
	CommandRange hcl.Range `hcl:"command,attr_value_range"`
	// TimeZone is the time zone of the times in `cron`, such as `"Europe/Berlin"`. The default is `"UTC"`.
	TimeZone      string    `hcl:"time_zone,optional"`
	TimeZoneRange hcl.Range `hcl:"time_zone,attr_value_range"`
	// Overlap says what happens to a run that is due before the previous run has ended. With `"skip"`, the default,
	// it is skipped. With `"queue"`, it waits. With `"allow"`, both run at the same time.
	Overlap      string    `hcl:"overlap,optional"`
	OverlapRange hcl.Range `hcl:"overlap,attr_value_range"`
	// Timeout is the duration after which a run is stopped, at most a week. The default is `"1h"`.
	Timeout      string    `hcl:"timeout,optional"`
	TimeoutRange hcl.Range `hcl:"timeout,attr_value_range"`
	// StartWithin is the longest delay with which a run still starts, at most a week. The default is `"1h"`.
	StartWithin      string    `hcl:"start_within,optional"`
	StartWithinRange hcl.Range `hcl:"start_within,attr_value_range"`
}

// applySchedules adds schedules to an app. The block of a workspace replaces the app's block with the same name.
func (a *App) applySchedules(blocks []scheduleBlock, secrets map[string]string) hcl.Diagnostics {
	var diags hcl.Diagnostics
	for i, block := range blocks {
		if slices.ContainsFunc(blocks[:i], func(other scheduleBlock) bool { return other.Name == block.Name }) {
			diags = append(diags, hclfile.Invalid(block.NameRange, "Duplicate schedule",
				"The app already has a schedule "+strconv.Quote(block.Name)+"."))
		}
		hasSameName := func(old *deploymentpb.ScheduleSpec) bool { return old.GetName() == block.Name }
		a.Schedules = slices.DeleteFunc(a.Schedules, hasSameName)
		if len(a.Schedules) == deploymentpb.MaxSchedules {
			return append(diags, hclfile.Invalid(block.NameRange, "Too many schedules",
				fmt.Sprintf("An app can have at most %d.", deploymentpb.MaxSchedules)))
		}
		spec, d := block.spec()
		diags = slices.Concat(diags, d, block.checkCommand(spec, secrets))
		a.Schedules = append(a.Schedules, spec)
	}
	return diags
}

// checkSchedules refuses the schedules of an app without the entrypoint, because only the entrypoint can start them.
func (a *App) checkSchedules(at hcl.Range) hcl.Diagnostics {
	if !a.NoEntrypoint || len(a.Schedules) == 0 {
		return nil
	}
	return hcl.Diagnostics{hclfile.Invalid(at, "Schedule without the entrypoint",
		"The entrypoint starts scheduled commands. Remove disable_entrypoint, or the app's schedule blocks.")}
}

func (b *scheduleBlock) spec() (*deploymentpb.ScheduleSpec, hcl.Diagnostics) {
	diags := checkName(b.Name, "schedule", b.NameRange)
	spec := &deploymentpb.ScheduleSpec{
		Name:     b.Name,
		Cron:     strings.Join(strings.Fields(b.Cron), " "),
		TimeZone: cmp.Or(b.TimeZone, "UTC"),
		Command:  b.Command,
	}
	if _, err := cron.Zone(spec.GetTimeZone()); err != nil {
		diags = append(diags, hclfile.Invalid(b.TimeZoneRange, "Unknown time zone",
			"There is no zone "+strconv.Quote(b.TimeZone)+`. Use a name like "Europe/Berlin" or "UTC".`))
	}
	if _, err := cron.Parse(spec.GetCron(), "UTC"); err != nil {
		detail := strconv.Quote(b.Cron) + ": " + err.Error() + "."
		diags = append(diags, hclfile.Invalid(b.CronRange, "Invalid cron expression", detail))
	}
	switch b.Overlap {
	case "", "skip":
		spec.Overlap = deploymentpb.Overlap_OVERLAP_SKIP
	case "queue":
		spec.Overlap = deploymentpb.Overlap_OVERLAP_QUEUE
	case "allow":
		spec.Overlap = deploymentpb.Overlap_OVERLAP_ALLOW
	default:
		diags = append(diags, hclfile.Invalid(b.OverlapRange, "Invalid overlap",
			`This must be "skip", "queue" or "allow".`))
	}
	limit := func(name, text string, at hcl.Range) *durationpb.Duration {
		value, d := duration(name, text, at)
		diags = append(diags, d...)
		if value.AsDuration() > deploymentpb.MaxScheduleTime {
			diags = append(diags, hclfile.Invalid(at, "Invalid duration",
				strconv.Quote(name)+` can be at most a week, "168h".`))
		}
		return cmp.Or(value, durationpb.New(time.Hour))
	}
	spec.Timeout = limit("timeout", b.Timeout, b.TimeoutRange)
	spec.StartWithin = limit("start_within", b.StartWithin, b.StartWithinRange)
	return spec, diags
}

// checkCommand refuses a command that is empty or too long, or that contains one of the secrets.
func (b *scheduleBlock) checkCommand(spec *deploymentpb.ScheduleSpec, secrets map[string]string) hcl.Diagnostics {
	refuse := func(detail string) hcl.Diagnostics {
		return hcl.Diagnostics{hclfile.Invalid(b.CommandRange, "Invalid command", detail)}
	}
	switch {
	case len(b.Command) == 0 || b.Command[0] == "":
		return refuse(`Name a program and its arguments, as in ["bin/report", "--daily"].`)
	case len(b.Command) > maxScheduleArgs || spec.CommandSize() > deploymentpb.MaxScheduleCommand:
		return refuse(fmt.Sprintf("It can have at most %d words and %d bytes. Put the rest into a script.",
			maxScheduleArgs, deploymentpb.MaxScheduleCommand))
	}
	line := strings.Join(b.Command, " ")
	// The redactor also finds the encoded forms of a secret.
	redactor := redact.New(io.Discard)
	var found []string
	for name, value := range secrets {
		redactor.Hide([]string{value})
		if redactor.Text(line) != line {
			found = append(found, name)
		}
	}
	if len(found) > 0 {
		return refuse("It has the value of the sensitive variable " + strconv.Quote(slices.Min(found)) +
			", and viewers can read commands. " +
			"Pass it in env of the config block, or give the variable sensitive = false.")
	}
	return nil
}
