package entrypoint

import (
	"fmt"
	"io"
	"os"
	"testing"

	"waypoint/test/must"
)

func TestMessagesAfterCloseAreDropped(t *testing.T) {
	from, to, err := os.Pipe()
	must.NoError(t, err)
	defer from.Close()
	w := newNonblockingWriter(to)
	fmt.Fprint(w, "first")
	w.close(testTimeout)
	fmt.Fprint(w, "late")
	must.NoError(t, to.Close())
	if got, err := io.ReadAll(from); err != nil || string(got) != "first" {
		t.Errorf("%q, %v", got, err)
	}
}
