package amount

import (
	"fmt"
	"time"
)

const day = 24 * time.Hour

// Span formats a duration with at most two units, as project files spell it: "45s", "1h30m", "14d".
func Span(d time.Duration) string {
	units := []struct {
		size time.Duration
		name string
	}{{day, "d"}, {time.Hour, "h"}, {time.Minute, "m"}, {time.Second, "s"}}
	for i, unit := range units[:len(units)-1] {
		if d < unit.size {
			continue
		}
		text := fmt.Sprintf("%d%s", d/unit.size, unit.name)
		next := units[i+1]
		if rest := d % unit.size / next.size; rest > 0 {
			text += fmt.Sprintf("%d%s", rest, next.name)
		}
		return text
	}
	return fmt.Sprintf("%ds", max(d, 0)/time.Second)
}

// ParseSpan parses a positive duration of less than 10,000 days: "90m", "14d", "1d12h".
func ParseSpan(text string) (time.Duration, error) {
	if d, err := ParseDuration(text); err == nil && d > 0 && d < 10_000*day {
		return d, nil
	}
	return 0, fmt.Errorf("%q is not a duration such as \"30m\" or \"14d\"", text)
}
