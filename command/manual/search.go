package manual

import (
	"slices"
	"strings"
)

// headingScore is what a word in a heading counts. The mentions of a word in a text count at most half as much.
const headingScore = 10

// Match is a section that has all words of a query.
type Match struct {
	Section
	Line string // the first line with the most words of the query

	score int
}

// Search returns the sections that have all words of the query, in any case, with the best match first.
func Search(sections []Section, query string) (matches []Match) {
	words := strings.Fields(strings.ToLower(query))
	for _, s := range sections {
		if countWords(s.Heading+"\n"+s.Text, words) < len(words) {
			continue
		}
		lines := strings.Split(strings.TrimSpace(s.Text), "\n")
		line := slices.MaxFunc(lines, func(a, b string) int { return countWords(a, words) - countWords(b, words) })
		score := headingScore * countWords(s.Heading, words)
		for _, word := range words {
			score += min(strings.Count(strings.ToLower(s.Text), word), headingScore/2)
		}
		matches = append(matches, Match{Section: s, Line: strings.TrimSpace(line), score: score})
	}
	slices.SortStableFunc(matches, func(a, b Match) int { return b.score - a.score })
	return matches
}

// countWords returns how many of the words, which are in lower case, occur in a text.
func countWords(text string, words []string) (count int) {
	text = strings.ToLower(text)
	for _, word := range words {
		if strings.Contains(text, word) {
			count++
		}
	}
	return count
}
