package supervisor

import (
	"fmt"
	"os"
	"strconv"
	"strings"

	"github.com/google/shlex"
)

// Settings are the variables of the file "settings". The servers write that file as assignments for a shell, because
// the member's script reads it too. They may replace it at any time.
type Settings map[string]string

// ReadSettings reads the current settings.
func ReadSettings() (Settings, error) {
	text, err := os.ReadFile(ConfigDir + "/settings")
	if err != nil {
		return nil, fmt.Errorf("read the settings: %w", err)
	}
	return ParseSettings(string(text))
}

// ParseSettings parses assignments such as port='6379'.
func ParseSettings(text string) (Settings, error) {
	assignments, err := shlex.Split(text)
	if err != nil {
		return nil, fmt.Errorf("parse the settings: %w", err)
	}
	settings := Settings{}
	for _, assignment := range assignments {
		name, value, _ := strings.Cut(assignment, "=")
		settings[name] = value
	}
	return settings, nil
}

// Int returns a setting that must be a number.
func (s Settings) Int(name string) (int, error) {
	number, err := strconv.Atoi(s[name])
	if err != nil {
		return 0, fmt.Errorf("read the setting %s: %w", name, err)
	}
	return number, nil
}
