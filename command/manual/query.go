package manual

import (
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"
)

// minStem is the length of the shortest word that also matches longer ones. So "ram" does not find "ramp".
const minStem = 4

// Synonyms has, for a word or two that people search for, the phrases that the manual uses. All are in lower case.
type Synonyms map[string][]string

// term is one part of a query. A text has the term if it has what was typed, or one of the synonyms.
type term struct {
	typed    string
	synonyms []string
}

// parseQuery splits a query into terms. It drops the words that only make it a question, unless there are no others.
func parseQuery(query string, synonyms Synonyms) []term {
	words := strings.Fields(strings.ToLower(query))
	for i, word := range words {
		words[i] = strings.TrimRight(word, "?,")
	}
	var terms []term
	for len(words) > 0 {
		length := 1
		if len(words) > 1 && synonyms.of(words[0]+" "+words[1]) != nil {
			length = 2
		}
		typed := strings.Join(words[:length], " ")
		terms = append(terms, term{typed: typed, synonyms: synonyms.of(typed)})
		words = words[length:]
	}
	if meaningful := slices.DeleteFunc(slices.Clone(terms), term.isStopWord); len(meaningful) > 0 {
		return meaningful
	}
	return terms
}

// of returns the synonyms of a phrase, which may be a plural.
func (s Synonyms) of(phrase string) []string {
	if found, ok := s[phrase]; ok {
		return found
	}
	return s[strings.TrimSuffix(phrase, "s")]
}

func (t term) isStopWord() bool {
	const stopWords = "a an and are can do does for how i in is it my of on the to what where why with"
	return t.typed == "" || slices.Contains(strings.Fields(stopWords), t.typed)
}

// count returns how often a text in lower case has the term.
func (t term) count(text string) int {
	count := countPhrase(text, t.typed)
	for _, synonym := range t.synonyms {
		count += countPhrase(text, synonym)
	}
	return count
}

// countPhrase returns how many words of a text begin with the stem of a phrase. A short phrase must be a whole word.
func countPhrase(text, phrase string) (count int) {
	if phrase == "" {
		return 0
	}
	stem := stemOf(phrase)
	for offset := 0; ; {
		i := strings.Index(text[offset:], stem)
		if i < 0 {
			return count
		}
		start := offset + i
		offset = start + len(stem)
		before, _ := utf8.DecodeLastRuneInString(text[:start])
		first, _ := utf8.DecodeRuneInString(stem)
		after, _ := utf8.DecodeRuneInString(strings.TrimPrefix(text[offset:], "s"))
		beginsWord := !unicode.IsLetter(before) || !unicode.IsLetter(first)
		if beginsWord && (len(stem) >= minStem || !unicode.IsLetter(after)) {
			count++
		}
	}
}

// stemOf removes an English ending, so that "deleting" finds "delete" and "deleted".
func stemOf(word string) string {
	for _, ending := range []string{"ing", "ed", "es", "e", "s"} {
		if stem, ok := strings.CutSuffix(word, ending); ok && len(stem) >= minStem {
			return stem
		}
	}
	return word
}
