package postgres

import (
	_ "embed"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"waypoint/api/databasepb"
	"waypoint/database"
)

// The functions behind the steps of a job.
var (
	//go:embed extensions.sh
	extensionsScript string
	//go:embed parameters.sh
	parametersScript string
)

// stepHeader begins the script of each step. PYTHONPATH is for patronictl.
const stepHeader = `set -euo pipefail
config=%s data=%s app_user=%s app_database=%s
export PGHOST=%s PGPORT=%d PGUSER=%s PGDATABASE=postgres PGCONNECT_TIMEOUT=10
export PYTHONPATH=$config/%s${PYTHONPATH:+:$PYTHONPATH}
`

const preloadParameter = "shared_preload_libraries"

// Setup implements database.Engine.
func (e Engine) Setup(step database.Step, spec *databasepb.Spec) string {
	extensions := spec.GetExtensions()
	parameters := wantedParameters(spec)
	// call returns a script that calls one of its functions. Without arguments, the function would have nothing to do.
	call := func(script, function string, args []string) string {
		if len(args) == 0 {
			return ""
		}
		for _, arg := range args {
			function += " " + database.Quote(arg)
		}
		header := fmt.Sprintf(stepHeader, database.ConfigDir, dataDir,
			database.Quote(appUser(spec)), database.Quote(appDatabase(spec)),
			socketDir, database.Port(e, spec), adminUser, pythonDir)
		return header + sessionsScript + script + function + "\n"
	}
	switch step {
	case database.StepInstall:
		return call(extensionsScript, "install_extensions", extensions)
	case database.StepCheckImage:
		oldest := "14"
		if spec.GetFormat() != "" {
			oldest = "10" // the database has an image already, and the new image must have the same version
		}
		return call(extensionsScript, "check_image", append([]string{oldest}, extensions...))
	case database.StepCreateExtensions:
		return call(extensionsScript, "create_extensions", extensions)
	case database.StepCheckParameters:
		return call(parametersScript, "check_parameters", withMinimums(spec.GetParameters()))
	case database.StepLowerLimits:
		return call(parametersScript, "lower_limits", wantedLimits(parameters))
	case database.StepVerifyParameters:
		if len(parameters) > 0 {
			text, _ := json.Marshal(parameters) // a map of strings cannot fail
			return call(parametersScript, "verify_parameters", []string{string(text)})
		}
	}
	return ""
}

// wantedParameters returns the parameters of a spec, with the libraries that its extensions need from the server's
// start.
func wantedParameters(spec *databasepb.Spec) map[string]string {
	parameters := map[string]string{}
	maps.Copy(parameters, spec.GetParameters())
	libraries := strings.FieldsFunc(parameters[preloadParameter], func(r rune) bool { return r == ',' || r == ' ' })
	for _, name := range []string{"pg_stat_statements", "pgaudit", "timescaledb"} {
		if slices.Contains(spec.GetExtensions(), name) && !slices.Contains(libraries, name) {
			libraries = append(libraries, name)
			parameters[preloadParameter] = strings.Join(libraries, ",")
		}
	}
	return parameters
}

// limit is a parameter that Patroni passes on the command line, see CMDLINE_OPTIONS in its postgresql/config.py.
type limit struct {
	name              string
	minimum, fallback int // Patroni replaces a value below the minimum by the fallback, which is also its default
	// control is the label in the output of pg_controldata, if a replica must not have less than its primary.
	control string
}

func limits() []limit {
	return []limit{
		{"max_connections", 25, 100, "max_connections"},
		{"max_locks_per_transaction", 32, 64, "max_locks_per_xact"},
		{"max_prepared_transactions", 0, 0, "max_prepared_xacts"},
		{"max_replication_slots", 4, 10, ""},
		{"max_wal_senders", 3, 10, "max_wal_senders"},
		{"max_worker_processes", 2, 8, "max_worker_processes"},
	}
}

// withMinimums returns the arguments of check_parameters.
func withMinimums(parameters map[string]string) (args []string) {
	minimums := map[string]string{}
	for _, l := range limits() {
		minimums[l.name] = strconv.Itoa(l.minimum)
	}
	for _, name := range slices.Sorted(maps.Keys(parameters)) {
		args = append(args, name, parameters[name], minimums[name])
	}
	return args
}

// wantedLimits returns the arguments of lower_limits. A parameter that was removed may have to go down too, to its
// default.
func wantedLimits(parameters map[string]string) (args []string) {
	for _, l := range limits() {
		text, isSet := parameters[l.name]
		value, err := strconv.ParseInt(text, 0, 32)
		if l.control == "" || isSet && err != nil {
			continue
		}
		if !isSet || int(value) < l.minimum {
			value = int64(l.fallback)
		}
		args = append(args, l.name, strconv.FormatInt(value, 10), l.control)
	}
	return args
}
