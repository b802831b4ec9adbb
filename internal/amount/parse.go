package amount

import (
	"errors"
	"fmt"
	"math"
	"regexp"
	"strings"
	"time"
)

// durationPart is a number and its unit.
var durationPart = regexp.MustCompile(`^\s*(\d+(?:\.\d+)?)\s*(\pL*)\s*`)

// ParseDuration parses what time.ParseDuration does, and also days of 24 hours, weeks, spaces and whole
// words: "30d", "1w2d", "10 min". Errors say what to write, and do not repeat the text.
func ParseDuration(text string) (time.Duration, error) {
	if d, err := time.ParseDuration(text); err == nil {
		return d, nil
	}
	var total time.Duration
	for {
		part := durationPart.FindStringSubmatch(text)
		isBareNumber := part != nil && part[2] == "" && part[0] == text
		if isBareNumber {
			return 0, fmt.Errorf("add a unit, as in %[1]ss, %[1]sm, %[1]sh or %[1]sd", part[1])
		}
		if part == nil || part[2] == "M" { // "M" could mean minutes or months
			return 0, errors.New(useDuration)
		}
		unit, times := durationUnit(strings.ToLower(part[2]))
		if unit == "" {
			return 0, errors.New(useDuration)
		}
		d, err := time.ParseDuration(part[1] + unit)
		if err != nil || d > (math.MaxInt64-total)/times {
			return 0, errors.New("use less than 292 years")
		}
		total += d * times
		text = text[len(part[0]):]
		if text == "" {
			return total, nil
		}
	}
}

const useDuration = "use a duration such as 90s, 10m, 1h30m, 30d or 2w"

// durationUnit translates a word into a multiple of a unit of package time: "days" is 24 times "h". The unit is ""
// if the word is unknown.
func durationUnit(word string) (unit string, times time.Duration) {
	switch word {
	case "ms":
		return "ms", 1
	case "s", "sec", "secs", "second", "seconds":
		return "s", 1
	case "m", "min", "mins", "minute", "minutes":
		return "m", 1
	case "h", "hr", "hrs", "hour", "hours":
		return "h", 1
	case "d", "day", "days":
		return "h", 24
	case "w", "week", "weeks":
		return "h", 7 * 24
	}
	return "", 0
}
