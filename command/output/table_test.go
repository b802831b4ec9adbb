package output

import (
	"bytes"
	"strings"
	"testing"

	"waypoint/test/must"
)

func TestWideTableKeepsToItsWidth(t *testing.T) {
	long := strings.TrimSpace(strings.Repeat("several words ", 12))
	table := NewTable("NAME", "EMPTY", "ID", "NOTE", "ERROR")
	table.Row("a", "", strings.Repeat("x", 60), "short", long)
	table.Row("b", "", "y", "", "two  spaces")
	var b bytes.Buffer
	must.NoError(t, table.Write(&b))
	want := `NAME  ID                                                            NOTE
a     xxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxx  short
    ERROR: several words several words several words several words several words several words
    several words several words several words several words several words several words
b     y                                                             -
    ERROR: two  spaces
`
	if b.String() != want {
		t.Errorf("got:\n%s\nwant:\n%s", b.String(), want)
	}
}
