package envfile

import (
	"maps"
	"reflect"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/compose-spec/compose-go/v2/dotenv"

	"waypoint/test/saved"
)

func environment(name string) (string, bool) { return "from the shell", name == "SHELLS" }

const sample = `# it's a comment
export HOST = mail # another

NAME="Grüne \"Ecke\"\t${HOST}"
KEY='a $b
c'
SHELLS
MISSING
PASSWORD=pa$sword
PORT: ${PORT:-025}
EMPTY=
`

func TestEveryFormGivesTheSameEntries(t *testing.T) {
	want := []Entry{
		{Line: 2, Name: "HOST", Value: "mail"},
		{Line: 4, Name: "NAME", Value: "Grüne \"Ecke\"\tmail"},
		{Line: 5, Name: "KEY", Value: "a $b\nc"},
		{Line: 7, Name: "SHELLS", Value: "from the shell", Inherited: []string{"SHELLS"}},
		{Line: 8, Name: "MISSING", NoValue: true},
		{Line: 9, Name: "PASSWORD", Value: "pa", Blank: true},
		{Line: 10, Name: "PORT", Value: "025"},
		{Line: 11, Name: "EMPTY"},
	}
	forms := saved.Readable(sample)
	forms["no last line end"] = strings.TrimSpace(sample)
	forms["comments in Latin-1"] = strings.NewReplacer("another", "f\xfcr", "comment", "f\xfcr").Replace(sample)
	for form, raw := range forms {
		if got, err := Parse([]byte(raw), environment); err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("%s: %+v, %v", form, got, err)
		}
	}
}

func TestErrorsHaveTheLineAndNoValue(t *testing.T) {
	cases := saved.Unreadable("A=secret ü\n")
	maps.Copy(cases, map[string]string{
		"line 2 lacks a closing quote":    "A=1\nB=\"secret\nC='1'\n",
		"line 3 is not NAME=VALUE":        "A='1\n'\nsecret/+\n",
		"line 1 is not NAME=VALUE":        "my secret=1",
		"line 1 is not UTF-8":             "f\xfcr=secret",
		`line 1 has "${" without`:         "A=secret${",
		"line 1 needs a value for B":      "A=secret${B:?}",
		"line 1 has a value of more than": "A='" + strings.Repeat("secret\n", 20000),
		"line 2 has a zero-width space":   "A=1\nB\u200b=secret",
		"line 1 has a curly quote":        "“A=secret”",
		"line 10001 comes after 10000":    strings.Repeat("A=secret\n", 10001),
		`line 1 has too many "${"`:        "A=secret" + strings.Repeat("${B:-}", 20000),
		"line 1 lacks a closing quote":    "A='secret\n" + strings.Repeat("' A='\n", 20000),
		"larger than 16 MiB":              "A=secret\n" + strings.Repeat("A=$A$A$A$A$A$A$A$A\n", 40),
	})
	for says, raw := range cases {
		if _, err := Parse([]byte(raw), environment); err == nil || !strings.Contains(err.Error(), says) || strings.Contains(err.Error(), "secret") {
			t.Errorf("%s: %v", says, err)
		}
	}
}

func TestPastedCharactersAreNamed(t *testing.T) {
	for text, want := range map[string]string{
		"A=“secret”":             "has a curly quote (U+201C)",
		"A=sec\u200bret":         "has a zero-width space",
		"A=\ufeffsecret":         "has a byte order mark",
		"export\u00a0A=secret":   "has a no-break space",
		"A=secret\t# a comment":  `has U+0009 instead of a space before "#"`,
		"A='secret'\t# comment":  "",
		"A=Zoë’s 5\u00a0€ # “a”": "",
	} {
		entries, err := Parse([]byte(text), environment)
		if err != nil || len(entries) != 1 {
			t.Fatalf("%q: %+v, %v", text, entries, err)
		}
		if got := entries[0].Suspicious; !strings.HasPrefix(got, want) || (got == "") != (want == "") {
			t.Errorf("%q: got %q, want %q", text, got, want)
		}
	}
}

// Statement by statement, the values are those that Docker Compose reads from the whole file.
func FuzzParse(f *testing.F) {
	f.Add(sample)
	f.Add("A=1\nA=\"$A\n\\\"\n\" B='x'\nC=$B\n")
	f.Fuzz(func(t *testing.T, text string) {
		entries, err := Parse([]byte(text), environment)
		if err != nil || !utf8.ValidString(text) || strings.ContainsAny(text, "\r\ufeff") {
			return
		}
		want, err := dotenv.UnmarshalWithLookup(text+"\n", environment)
		got := map[string]string{}
		for _, entry := range entries {
			if !entry.NoValue {
				got[entry.Name] = entry.Value
			}
		}
		if err == nil && !maps.Equal(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	})
}
