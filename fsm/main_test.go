package fsm_test

import (
	"flag"
	"fmt"
	"os"
	"strings"
	"sync/atomic"
	"testing"

	"google.golang.org/protobuf/reflect/protoreflect"

	"waypoint/api/commandpb"
)

// successes counts for each kind of command how often it has succeeded under the twin.
var successes = func() map[protoreflect.Name]*atomic.Int64 {
	counters := map[protoreflect.Name]*atomic.Int64{}
	for _, field := range kindFields() {
		counters[field.Name()] = &atomic.Int64{}
	}
	return counters
}()

// restoredSuccesses is how often each kind of command succeeds on a twin that was restored just before.
// Afterward, the twin is restored only now and then, which is many times as fast.
const restoredSuccesses = 2

// TestMain fails a run of all tests if a kind of command has never succeeded, because
// the twin has then not shown that this kind is deterministic.
func TestMain(m *testing.M) {
	code := m.Run()
	missing := kindsWithoutSuccess()
	if code == 0 && runsAllTests() && len(missing) > 0 {
		fmt.Printf("FAIL: these kinds of commands have succeeded in no test: %s\n", strings.Join(missing, ", "))
		fmt.Println("Add a test to fsm that applies each of them with machine.do, machine.as or machine.lead, and " +
			"checks what it has changed. Refusals, unchanged results and tests withoutTwin do not count.")
		code = 1
	}
	os.Exit(code)
}

// runsAllTests reports whether the flags select every test.
func runsAllTests() bool {
	for _, name := range []string{"test.run", "test.skip", "test.list", "test.fuzz", "test.bench"} {
		if flag.Lookup(name).Value.String() != "" {
			return false
		}
	}
	return flag.Lookup("test.count").Value.String() != "0"
}

func kindsWithoutSuccess() []string {
	var missing []string
	for _, field := range kindFields() {
		if successes[field.Name()].Load() == 0 {
			missing = append(missing, string(field.Message().Name()))
		}
	}
	return missing
}

// counterOf returns the counter for the kind of a command, or nil if the command has no known kind.
func counterOf(command *commandpb.Command) *atomic.Int64 {
	message := command.ProtoReflect()
	field := message.WhichOneof(message.Descriptor().Oneofs().ByName("kind"))
	if field == nil {
		return nil
	}
	return successes[field.Name()]
}

func needsRestoredTwin(command *commandpb.Command) bool {
	counter := counterOf(command)
	return counter != nil && counter.Load() < restoredSuccesses
}

// countSuccess counts the command if it has changed the state. Noop counts although it never does.
func countSuccess(command *commandpb.Command, result *commandpb.Result) {
	counter := counterOf(command)
	hasEffect := !result.GetUnchanged() || command.GetNoop() != nil
	if counter != nil && result.GetError() == nil && hasEffect {
		counter.Add(1)
	}
}
