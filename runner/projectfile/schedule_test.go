package projectfile_test

import (
	"strings"
	"testing"
	"time"

	"waypoint/api/deploymentpb"
	"waypoint/runner/projectfile"
	"waypoint/test/must"
)

func schedule(name string, lines ...string) string {
	return "schedule \"" + name + "\" {\n" + strings.Join(lines, "\n") + "\n}\n"
}

const daily, report = `cron = "@daily"`, `command = ["report"]`

func TestScheduleBlocksHaveDefaults(t *testing.T) {
	p, err := loadBackups(t, schedule("a", daily, report)+schedule("b", daily, report)+
		"workspace \"default\" {\n"+schedule("b", `cron = "0  3 * * *"`, report, `time_zone = "Asia/Tokyo"`, `overlap = "queue"`, `timeout = "5m"`)+"}", projectfile.Options{})
	must.NoError(t, err)
	got := p.Apps[0].Schedules
	if len(got) != 2 {
		t.Fatalf("got %v", got)
	}
	if a := got[0]; a.GetTimeZone() != "UTC" || a.GetOverlap() != deploymentpb.Overlap_OVERLAP_SKIP || a.GetTimeout().AsDuration() != time.Hour || a.GetStartWithin().AsDuration() != time.Hour {
		t.Errorf("the defaults are %v", a)
	}
	if b := got[1]; b.GetCron() != "0 3 * * *" || b.GetTimeZone() != "Asia/Tokyo" || b.GetOverlap() != deploymentpb.Overlap_OVERLAP_QUEUE || b.GetTimeout().AsDuration() != 5*time.Minute {
		t.Errorf("the workspace has %v", b)
	}
}

func TestMistakesInScheduleBlocksAreNamed(t *testing.T) {
	many := ""
	for i := range deploymentpb.MaxSchedules + 1 {
		many += schedule(strings.Repeat("a", i+1), daily, report)
	}
	for want, body := range map[string]string{
		"five fields":        schedule("a", `cron = "0 3 * *"`, report),
		"Unknown time zone":  schedule("a", daily, report, `time_zone = "Berlin"`),
		"Invalid overlap":    schedule("a", daily, report, `overlap = "Forbid"`),
		"at most a week":     schedule("a", daily, report, `timeout = "200h"`),
		"Name a program":     schedule("a", daily, `command = []`),
		"Invalid name":       schedule("a b", daily, report),
		"Duplicate schedule": schedule("a", daily, report) + schedule("a", daily, report),
		"disable_entrypoint": schedule("a", daily, report) + "disable_entrypoint = true",
		"Too many schedules": many,
		`variable "key"`:     schedule("a", daily, `command = ["report", "-key=${var.key}"]`) + "}\nvariable \"key\" {\nsensitive = true\ndefault = \"hush\"",
	} {
		if _, err := loadBackups(t, body, projectfile.Options{}); err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "hush") {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}
