package journal

import "testing"

func TestAPastGapIsExplainedWithoutAdvice(t *testing.T) {
	for noted, want := range map[string]string{
		`workspace default is held for an update: wait for its end with "waypoint job watch J", and try again`: "workspace default was held for an update",
		`workspace default is not completely restored: go on with "waypoint restore"`:                          "workspace default was not completely restored",
		"workspace default is being updated: try again when that has ended":                                    "workspace default was being updated",
		"upload: connection refused": "upload: connection refused",
	} {
		if got := pastGap(noted); got != want {
			t.Errorf("pastGap(%q) = %q, want %q", noted, got, want)
		}
	}
}
