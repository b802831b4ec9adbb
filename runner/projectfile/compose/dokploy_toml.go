package compose

import (
	"regexp"
	"strings"
)

// Dokploy reads templates with release 3.0.0 of the npm package "toml", which accepts more than the standard does.
// This file rewrites such texts to standard TOML with the same meaning.

var (
	emptyList = regexp.MustCompile(`(?m)^(mounts|domains|env) *= *\[\] *\r?$`)
	// tomlString matches the four kinds of strings. It matches comments too, because their quotes begin no string.
	tomlString = regexp.MustCompile(`(?s)#[^\n]*|"""(?:\\.|[^\\])*?"{3,5}|'''.*?'{3,5}|"(?:\\.|[^\\"])*"|'[^']*'`)
	// tomlEscape matches an escape sequence that Dokploy knows, or else a single backslash or line break.
	tomlEscape = regexp.MustCompile(`\\(?:["\\btnfr\n]|u[[:xdigit:]]{4}|U[[:xdigit:]]{8})?|\n`)
)

// strictLists removes "mounts = []" from a text that has "[[config.mounts]]" too.
func strictLists(text string) string {
	hasTables := map[string]bool{}
	for _, name := range []string{"mounts", "domains", "env"} {
		hasTables[name] = strings.Contains(text, "[[config."+name+"]]")
	}
	return emptyList.ReplaceAllStringFunc(text, func(line string) string {
		if hasTables[emptyList.FindStringSubmatch(line)[1]] {
			return ""
		}
		return line
	})
}

// strictStrings escapes what Dokploy takes literally in strings: line breaks, and the backslash of an unknown escape
// sequence.
func strictStrings(text string) string {
	return tomlString.ReplaceAllStringFunc(text, func(token string) string {
		switch {
		case token[0] == '#' || strings.HasPrefix(token, "'''"):
			return token
		case token[0] == '\'':
			return `"` + strings.NewReplacer(`\`, `\\`, `"`, `\"`, "\n", `\n`).Replace(token[1:len(token)-1]) + `"`
		}
		isMultiline := strings.HasPrefix(token, `"""`)
		return tomlEscape.ReplaceAllStringFunc(token, func(escape string) string {
			switch {
			case escape == `\`:
				return `\\`
			case escape == "\n" && !isMultiline:
				return `\n`
			case escape == "\\\n" && !isMultiline:
				return `\\\n`
			}
			return escape
		})
	})
}
