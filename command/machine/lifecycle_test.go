package machine

import (
	"strings"
	"testing"
)

func TestTheCommandsInAResultStayWhole(t *testing.T) {
	sentence := strings.Repeat("word ", 15) + "end."
	command := "  waypoint up -project=" + strings.Repeat("a", 80) + " -workspace=default  # web (0.7.0)"
	text := sentence + "\n\n" + sentence + "\n" + command

	if got := wrapResult(text); got != text+"\n" {
		t.Errorf("got:\n%s\nwant:\n%s", got, text)
	}
}
