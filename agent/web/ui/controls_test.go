package ui

import (
	"html/template"
	"math/rand/v2"
	"strings"
	"testing"

	"waypoint/test/must"
)

func TestControlCharactersAreShown(t *testing.T) {
	got := showControls([]byte("<p title=\"\u200f\">a\u202eb\x1b[1m\r\n\t\r\u0085 שלום</p>"))
	equal(t, string(got), `<p title="\u200f">a\u202eb\x1b[1m`+"\n\t"+`\x0d\x85 שלום</p>`)
}

func TestOnlyFieldsKeepControlCharacters(t *testing.T) {
	text := template.Must(template.New("").Parse(`<p title="{{.}}">{{.}}</p>`))
	fields := template.Must(template.New("").Parse(`<input value="{{.}}"><textarea>{{.}}</textarea>`))
	pieces := []string{"<textarea>", "<input ", `<pre class="output plain"`, ">", `"`, "\u202e", "\u2066", "\x1b", "\r\n", "é"}
	random := rand.New(rand.NewPCG(1, 2))
	for range 500 {
		var input, around, form strings.Builder
		for range random.IntN(8) {
			input.WriteString(pieces[random.IntN(len(pieces))])
		}
		must.NoError(t, text.Execute(&around, input.String()))
		must.NoError(t, fields.Execute(&form, input.String()))
		page := showControls([]byte(around.String() + form.String() + around.String()))
		before, after, kept := strings.Cut(string(page), form.String())
		if !kept || strings.ContainsAny(before+after, "\u202e\u2066\x1b\r") {
			t.Fatalf("%q makes the page %q", input.String(), page)
		}
	}
}
