package manual

import (
	"slices"
	"strings"
)

// These scores are what a term of a query counts, by where a section has it.
const (
	headingScore = 10
	topicScore   = 3 // in the name of the topic or command
	maxTextScore = 5 // each mention in the text counts one
	typedScore   = 6 // anywhere, as it was typed and not only as a synonym
)

// Match is a section that has all terms of a query.
type Match struct {
	Section
	Line string // the first line with the most terms of the query

	score int
}

// Search returns the sections that have all words of the query or their synonyms, with the best match first. It ignores
// case, the endings of words, and words such as "how" and "the".
func Search(sections []Section, query string, synonyms Synonyms) (matches []Match) {
	terms := parseQuery(query, synonyms)
	for _, s := range sections {
		if score := s.score(terms); score > 0 {
			matches = append(matches, Match{Section: s, Line: s.bestLine(terms), score: score})
		}
	}
	slices.SortStableFunc(matches, func(a, b Match) int { return b.score - a.score })
	return matches
}

// score returns how well a section matches the terms, or 0 if it lacks one of them.
func (s Section) score(terms []term) (total int) {
	heading := strings.ToLower(s.Heading)
	topic := strings.TrimPrefix(s.Command, "waypoint help")
	text := strings.ToLower(oneLine(s.Text))
	for _, t := range terms {
		score := min(t.count(text), maxTextScore)
		score += headingScore * min(t.count(heading), 1)
		score += topicScore * min(t.count(topic), 1)
		if score == 0 {
			return 0
		}
		total += score + typedScore*min(countPhrase(heading+" "+topic+" "+text, t.typed), 1)
	}
	return total
}

func oneLine(text string) string { return strings.Join(strings.Fields(text), " ") }

// bestLine returns the first line of the text with the most terms.
func (s Section) bestLine(terms []term) string {
	countTerms := func(line string) (count int) {
		for _, t := range terms {
			count += min(t.count(strings.ToLower(line)), 1)
		}
		return count
	}
	lines := strings.Split(strings.TrimSpace(s.Text), "\n")
	return strings.TrimSpace(slices.MaxFunc(lines, func(a, b string) int { return countTerms(a) - countTerms(b) }))
}
