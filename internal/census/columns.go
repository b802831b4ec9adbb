package census

import "strings"

// columnsOf returns the names of the columns in SQLite's statement CREATE TABLE, in lower case.
func columnsOf(statement string) (names []string) {
	for _, definition := range definitionsIn(strings.ToLower(statement)) {
		words := strings.Fields(strings.ReplaceAll(definition, "(", " "))
		if len(words) == 0 {
			continue
		}

		switch words[0] {
		case "constraint", "primary", "unique", "check", "foreign":
		default:
			names = append(names, strings.Trim(words[0], "\"'`[]"))
		}
	}
	return names
}

// definitionsIn splits the text in the outermost parentheses at its commas.
func definitionsIn(statement string) (definitions []string) {
	depth, start, isQuoted := 0, 0, false
	for i, r := range statement {
		switch {
		case r == '\'':
			isQuoted = !isQuoted
		case isQuoted:
		case r == '(':
			depth++
			if depth == 1 {
				start = i + 1
			}
		case depth == 1 && (r == ',' || r == ')'):
			definitions = append(definitions, statement[start:i])
			start = i + 1
			if r == ')' {
				return definitions
			}
		case r == ')':
			depth--
		}
	}
	return definitions
}
