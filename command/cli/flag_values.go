package cli

import (
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/docker/go-units"

	"waypoint/command/output"
	"waypoint/internal/amount"
)

// This file has the values of flags. Unlike the errors of package flag, their errors say what to write.

type uintValue uint

func (u *uintValue) Get() any { return uint(*u) }

func (u *uintValue) String() string { return fmt.Sprint(uint(*u)) }

func (u *uintValue) Set(text string) error {
	// Base 10 comes first, so that 010 is not read as octal. Forms such as 0x10 and 1_000 work too.
	n, err := strconv.ParseUint(text, 10, strconv.IntSize)
	if errors.Is(err, strconv.ErrSyntax) {
		n, err = strconv.ParseUint(text, 0, strconv.IntSize)
	}
	switch {
	case errors.Is(err, strconv.ErrRange):
		return errors.New("use a smaller number")
	case err != nil:
		return errors.New("use a whole number from 0, such as 100")
	}
	*u = uintValue(n)
	return nil
}

// sizeValue is a number of MiB, with or without a unit. As in Docker, MB means MiB.
type sizeValue uint

func (s *sizeValue) Get() any { return uint(*s) }

func (s *sizeValue) String() string { return fmt.Sprint(uint(*s)) }

func (s *sizeValue) Set(text string) error {
	if (*uintValue)(s).Set(text) == nil {
		return nil
	}
	size, err := units.RAMInBytes(text)
	if err != nil || size < units.MiB || size%units.MiB != 0 {
		return errors.New("use a size in whole MiB, such as 512, 512MB or 2GB")
	}
	*s = sizeValue(size / units.MiB)
	return nil
}

type durationValue time.Duration

func (d *durationValue) Get() any { return time.Duration(*d) }

func (d *durationValue) String() string { return time.Duration(*d).String() }

func (d *durationValue) Set(text string) error {
	parsed, err := amount.ParseDuration(text)
	if err == nil {
		*d = durationValue(parsed)
	}
	return err
}

type listValue []string

func (l *listValue) Get() any { return []string(*l) }

func (l *listValue) String() string {
	if l == nil {
		return ""
	}
	return strings.Join(*l, ",")
}

func (l *listValue) Set(text string) error {
	*l = append(*l, text)
	return nil
}

type mapValue struct{ to *map[string]string }

func (m *mapValue) Get() any { return *m.to }

func (m *mapValue) String() string {
	if m.to == nil {
		return ""
	}
	return output.Labels(*m.to)
}

func (m *mapValue) Set(text string) error {
	key, value, ok := strings.Cut(text, "=")
	if !ok || key == "" {
		return fmt.Errorf("use KEY=VALUE")
	}
	if *m.to == nil {
		*m.to = map[string]string{}
	}
	(*m.to)[key] = value
	return nil
}
