package history

import (
	"cmp"
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"time"

	"waypoint/internal/amount"
	"waypoint/internal/atomicfile"
)

// Off as the age of lines turns the history off and removes it.
const Off = "off"

// Sizes of the history, in MiB.
const (
	DefaultSize = 5 << 10
	MinSize     = 16
)

// Limits are the settings of a history. A limit that is not set keeps its value from the last start, so that a
// start without settings removes no lines.
type Limits struct {
	Age  string `json:"age"`  // how long lines are kept, like "7d"; the first default is Off
	Size uint   `json:"size"` // MiB; DefaultSize at first
}

// Duration returns Age as a duration. It returns 0 if Age is Off or not set.
func (l Limits) Duration() (time.Duration, error) {
	if l.Age == "" || l.Age == Off {
		return 0, nil
	}
	age, err := amount.ParseDuration(l.Age)
	if err != nil || age < 10*time.Minute {
		return 0, errors.New(`use a duration of at least 10m, such as "7d", or "off"`)
	}
	return age, nil
}

// Remember returns the limits in effect, and saves them in dir, the history's folder. If the age is Off, it removes
// the folder. The returned limits are valid even with an error.
func (l Limits) Remember(dir string) (Limits, error) {
	if l.Age == Off {
		return l, os.RemoveAll(dir)
	}
	path := filepath.Join(dir, "limits.json")
	var last Limits
	if data, err := os.ReadFile(path); err == nil {
		_ = json.Unmarshal(data, &last) // if the file is damaged, the defaults apply
	}
	l = Limits{cmp.Or(l.Age, last.Age, Off), cmp.Or(l.Size, last.Size, DefaultSize)}
	if l == last || l.Age == Off {
		return l, nil
	}
	data, err := json.Marshal(l)
	if err = errors.Join(err, os.MkdirAll(dir, 0o700)); err != nil {
		return l, err
	}
	return l, atomicfile.Write(path, data, 0o600)
}
