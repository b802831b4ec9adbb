package cron

import (
	"fmt"
	"strings"
	"time"
)

// ParseWeekly reads a time of the week such as "sun 03:00" or "Sunday 3:00 Europe/Berlin". The default zone is UTC.
func ParseWeekly(text string) (*Times, error) {
	malformed := fmt.Errorf(`%q is not a time of the week such as "sun 03:00" or "sun 03:00 Europe/Berlin"`, text)
	fields := strings.Fields(text)
	if len(fields) == 2 {
		fields = append(fields, "UTC")
	}
	if len(fields) != 3 {
		return nil, malformed
	}
	at, err := time.Parse("15:04", fields[1])
	if err != nil {
		return nil, malformed
	}
	for day := time.Sunday; day <= time.Saturday; day++ {
		if strings.EqualFold(fields[0], day.String()) || strings.EqualFold(fields[0], day.String()[:3]) {
			return Parse(fmt.Sprintf("%d %d * * %d", at.Minute(), at.Hour(), day), fields[2])
		}
	}
	return nil, malformed
}
