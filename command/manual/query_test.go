package manual

import (
	"strings"
	"testing"
)

func TestSearchMatchesWordsAsPeopleTypeThem(t *testing.T) {
	synonyms := Synonyms{"ssl": {"https"}, "cron job": {"schedule"}}
	for _, c := range []struct {
		query, text string
		want        bool
	}{
		{"deleting projects", "Delete a project.", true},
		{"How do I delete my project?", "Delete a project.", true},
		{"ram", "The program ramps up.", false},
		{"app", "All apps run.", true},
		{"store", "Restore it.", false},
		{"-confirm", "Pass `-confirm=NAME`.", true},
		{"server_addr", "Set WAYPOINT_SERVER_ADDR.", true},
		{".env", "Load app.env first.", true},
		{"SSL", "Turn on HTTPS.", true},
		{"cron jobs", "Add a schedule.", true},
		{"cron job", "A cron\njob runs.", true},
		{"cron job", "Cancel a job.", false},
		{"how to", "How much memory do I need to start?", true},
		{"?", "Why?", false},
	} {
		matches := Search([]Section{{Text: c.text}}, c.query, synonyms)
		if got := len(matches) == 1; got != c.want {
			t.Errorf("%q finds %q: %v, want %v", c.query, c.text, got, c.want)
		}
	}
}

func TestSearchPrefersTheTypedWordToItsSynonym(t *testing.T) {
	sections := []Section{{Heading: "HTTPS"}, {Heading: "SSL"}}
	matches := Search(sections, "ssl", Synonyms{"ssl": {"https"}})
	if len(matches) != 2 || matches[0].Heading != "SSL" {
		t.Errorf("the matches are %v", matches)
	}
}

// A word that a text has is always found.
func FuzzSearch(f *testing.F) {
	f.Add("Deleting", "a project")
	f.Add("-x=é", "\xff\n")
	f.Fuzz(func(t *testing.T, word, rest string) {
		sections := []Section{{Text: rest + " " + word + " " + rest}}
		matches := Search(sections, word, nil)
		isOneWord := len(strings.Fields(word)) == 1 && !strings.ContainsAny(word, "?,")
		if isOneWord && len(matches) != 1 {
			t.Errorf("%q does not find itself in %q", word, sections[0].Text)
		}
	})
}
