package ignore

import (
	"regexp"
	"strconv"
	"strings"
	"unicode/utf8"
)

const wildcards = `*?[\`

// stars translates two or more stars at the beginning of rest; before is the part of the pattern that precedes
// them. It returns the regular expression, and how many bytes of rest that expression stands for.
type stars func(before, rest string) (string, int)

// gitStars translates stars as Git does: they match any folders if they are a whole element of the path. Up to
// version 2.51, Git also takes the stars in "data**/x" for a whole element, so that pattern ignores data/y/z/x too.
func gitStars(keep bool) stars {
	return func(before, rest string) (string, int) {
		after := strings.TrimLeft(rest, "*")
		length := len(rest) - len(after)
		followsLiteral := !keep && !strings.ContainsAny(before, wildcards)
		begins := before == "" || strings.HasSuffix(before, "/") || followsLiteral
		switch {
		case begins && after == "":
			return ".*", length
		case begins && after[0] == '/':
			return "(?:.*/)?", length + 1
		}
		return "[^/]*", length
	}
}

// dockerStars translates stars as Docker does: they match any folders, and in patterns such as "**.env" also a part
// of a name.
func dockerStars(before, rest string) (string, int) {
	after, slash := strings.CutPrefix(rest[2:], "/")
	if after == "" || before == "" && !slash && !strings.ContainsAny(after, wildcards) {
		return ".*", len(rest) - len(after)
	}
	return "(?:.*/)?", len(rest) - len(after)
}

// translate returns the regular expression for a pattern, false if it is malformed.
func translate(pattern string, stars stars) (string, bool) {
	var b strings.Builder
	for rest := pattern; rest != ""; {
		_, size := utf8.DecodeRuneInString(rest)
		expr := regexp.QuoteMeta(rest[:size])
		switch {
		case strings.HasPrefix(rest, "**"):
			expr, size = stars(pattern[:len(pattern)-len(rest)], rest)
		case rest[0] == '*':
			expr = "[^/]*"
		case rest[0] == '?':
			expr = "[^/]"
		case rest[0] == '[':
			expr, size = translateClass(rest)
		case rest == `\`:
			return "", false
		case rest[0] == '\\':
			_, size = utf8.DecodeRuneInString(rest[1:])
			expr = regexp.QuoteMeta(rest[1 : 1+size])
			size++ // the backslash
		}
		if size == 0 {
			return "", false
		}
		b.WriteString(expr)
		rest = rest[size:]
	}
	return b.String(), true
}

// classes returns the characters of the named classes, without the slash, which no class
// matches.
func classes() map[string]string {
	return map[string]string{
		"alnum":  "0-9A-Za-z",
		"alpha":  "A-Za-z",
		"blank":  ` \t`,
		"cntrl":  `\x00-\x1f\x7f`,
		"digit":  "0-9",
		"graph":  "!-.0-~",
		"lower":  "a-z",
		"print":  " -.0-~",
		"punct":  "!-.:-@\\[-`{-~",
		"space":  ` \t\n\r`,
		"upper":  "A-Z",
		"xdigit": "0-9A-Fa-f",
	}
}

// translateClass returns the regular expression for the character class at the beginning of s,
// and its length, 0 if it is malformed.
func translateClass(s string) (string, int) {
	rest, set := s[1:], ""
	negated := rest != "" && (rest[0] == '!' || rest[0] == '^')
	if negated {
		rest = rest[1:]
	}
	for first := true; first || !strings.HasPrefix(rest, "]"); first = false { // "]" can be the first character
		named, afterName, found := strings.Cut(rest, ":]")
		if found && strings.HasPrefix(named, "[:") && !strings.Contains(named, "]") {
			characters := classes()[named[2:]]
			if characters == "" {
				return "", 0
			}
			set += characters
			rest = afterName
			continue
		}
		from, after := character(rest)
		to := from
		if strings.HasPrefix(after, "-") && !strings.HasPrefix(after, "-]") {
			to, after = character(after[1:])
		}
		if from == 0 || to == 0 {
			return "", 0
		}
		set += span(from, max(from, to))
		rest = after
	}
	length := len(s) - len(rest) + 1
	switch {
	case negated:
		return "[^/" + set + "]", length
	case set == "":
		return "", 0
	}
	return "[" + set + "]", length
}

// character returns the first character of a class and the rest of the class. It skips a backslash before the
// character. It returns 0 if no character is left.
func character(s string) (rune, string) {
	s = strings.TrimPrefix(s, `\`)
	if s == "" {
		return 0, ""
	}
	c, size := utf8.DecodeRuneInString(s)
	return c, s[size:]
}

// span returns the part of a class that matches the characters from one character to another, except for the slash.
func span(from, to rune) string {
	quote := func(c rune) string { return `\x{` + strconv.FormatInt(int64(c), 16) + "}" }
	switch {
	case from > to:
		return ""
	case from <= '/' && '/' <= to:
		return span(from, '/'-1) + span('/'+1, to)
	}
	return quote(from) + "-" + quote(to)
}
