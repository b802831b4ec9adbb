package projectfile

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/hashicorp/hcl/v2"

	"waypoint/internal/hclfile"
	"waypoint/internal/signals"
)

// These limits repeat those of the servers, which would otherwise refuse an app only after its build.
const (
	maxConfigValue   = 64 << 10  // bytes of one variable or file
	maxConfigTotal   = 256 << 10 // bytes of all values and paths of an app
	maxConfigEntries = 512       // variables and files of an app
	maxHealthPath    = 2048      // bytes of the path of a health check
	maxHealthCommand = 4096      // bytes of the command of a health check, counting a separator after each argument
)

// Apps cannot handle these two signals. The numbers are those of Linux.
const sigKill, sigStop = 9, 19

// fileOwner matches "user", "user:group" and ":group".
var fileOwner = regexp.MustCompile(`^(\w[\w.-]*)?(:\w[\w.-]*)?$`)

// checkSizes reports what is too large in the app's configuration and health check.
func (a *App) checkSizes(at hcl.Range) hcl.Diagnostics {
	var diags hcl.Diagnostics
	limit := func(what string, size, allowed int, advice string) {
		if size > allowed {
			diags = append(diags, hclfile.Invalid(at, "Too large",
				fmt.Sprintf("%s has %d bytes and may have at most %d. %s", what, size, allowed, advice)))
		}
	}
	const advice = "Put large files into the image."
	total := 0
	for _, name := range slices.Sorted(maps.Keys(a.Env)) {
		limit("The variable "+strconv.Quote(name), len(a.Env[name]), maxConfigValue, advice)
		total += len(a.Env[name])
	}
	for _, file := range a.Files {
		limit("The file "+strconv.Quote(file.Path), len(file.Content), maxConfigValue, advice)
		total += len(file.Content) + len(file.Path)
	}
	limit("The configuration of this app", total, maxConfigTotal, advice)
	if n := len(a.Env) + len(a.Files); n > maxConfigEntries {
		diags = append(diags, hclfile.Invalid(at, "Too large",
			fmt.Sprintf("This app has %d variables and files, and may have at most %d.", n, maxConfigEntries)))
	}
	health := a.Service.GetHealth()
	limit("The path of the health check", len(health.GetHttp()), maxHealthPath, "Use a shorter one.")
	commandSize := len(strings.Join(health.GetCommand(), " ")) + 1
	limit("The command of the health check", commandSize, maxHealthCommand, "Move it to a script.")
	return diags
}

// checkPolicy reports the mistakes in the config block from which an app takes its policy.
func checkPolicy(block *configBlock) hcl.Diagnostics {
	var diags hcl.Diagnostics
	if text := block.MaxUnavailable; text != "" {
		digits, isShare := strings.CutSuffix(text, "%")
		n, err := strconv.ParseUint(digits, 10, 31)
		if err != nil || n == 0 || (isShare && n > 100) {
			diags = append(diags, hclfile.Invalid(block.MaxUnavailableRange, "Invalid max_unavailable",
				`This must be a number of instances from 1 up, or a share from "1%" to "100%", not `+
					strconv.Quote(text)+"."))
		}
	}
	number, known := signals.Number(block.Signal)
	switch {
	case block.Reload != "signal" && block.Signal != "":
		diags = append(diags, hclfile.Invalid(block.SignalRange, "Signal without effect",
			`Add reload = "signal", or remove the signal.`))
	case block.Reload != "signal":
	case block.Signal == "":
		diags = append(diags, hclfile.Invalid(block.ReloadRange, "Missing signal",
			`Add the signal that makes the app read its files again, such as signal = "HUP".`))
	case !known || number == sigKill || number == sigStop:
		diags = append(diags, hclfile.Invalid(block.SignalRange, "Invalid signal",
			`This must be a signal that apps can handle, such as "HUP", not `+strconv.Quote(block.Signal)+"."))
	}
	return diags
}
