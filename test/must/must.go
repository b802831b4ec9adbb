// Package must ends a test when a step that it depends on has failed. What a test is about is
// checked with a message of its own.
package must

// T is a test, a benchmark or a run of a property test.
type T interface {
	Helper()
	Fatal(args ...any)
}

// NoError ends the test with err, unless it is nil.
func NoError(t T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
