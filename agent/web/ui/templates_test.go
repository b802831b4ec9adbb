package ui

import (
	"testing"

	"waypoint/test/must"
)

func TestAllTemplatesParse(t *testing.T) {
	templates, err := newPageTemplates()
	must.NoError(t, err)
	for name, parse := range templates {
		if _, err := parse(); err != nil {
			t.Errorf("%s: %v", name, err)
		}
	}
}
