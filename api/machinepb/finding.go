package machinepb

import "time"

// Pause returns roughly how long it takes until the thing comes back by itself. It is 0 if the finding is no pause.
func (f *Finding) Pause() time.Duration { return time.Duration(f.GetPauseSeconds()) * time.Second }

// IsOutage reports whether something stays down until the machine is back, or until an admin acts.
func (f *Finding) IsOutage() bool { return f.GetEffect() == Finding_EFFECT_STOPS && f.Pause() == 0 }

// IsLoss reports whether data is lost if the machine never comes back.
func (f *Finding) IsLoss() bool { return f.GetEffect() == Finding_EFFECT_LOSES }

// LongestPause returns the longest pause among the findings, or 0 if there is none.
func LongestPause(findings []*Finding) time.Duration {
	var longest time.Duration
	for _, f := range findings {
		longest = max(longest, f.Pause())
	}
	return longest
}
