package cli

import "testing"

func TestManualEscapesRequestsAndHyphens(t *testing.T) {
	if got := roff(`.env -x \n`); got != `\&.env \-x \en` {
		t.Errorf("escaped: %s", got)
	}
}
