package probe

import (
	"cmp"
	"fmt"
	"net/http"
	"net/url"
	"path"
	"slices"
)

// manyPages is how many pages must newly end at one page for an objection, also if most others are as before.
const manyPages = 3

// SetBefore records the answer of the serving version.
func (p *Path) SetBefore(a Answer) {
	p.Before, p.EndBefore, p.firstBefore = a.Status, a.End, a.FirstStatus
	p.shapeBefore = a.shape
}

// ProvesNothing reports whether the serving version has already failed, or has done worse than in production.
func (p Path) ProvesNothing() bool {
	return HasFailed(p.Before) || IsWorse(cmp.Or(p.firstBefore, p.Before), p.Production)
}

// SetAfter records the answer of the new version.
func (p *Path) SetAfter(a Answer) {
	p.After, p.EndAfter, p.isDiverted = a.Status, a.End, a.IsDiverted
	p.shapeAfter = a.shape
}

func (p Path) pageBefore() string { return cmp.Or(p.EndBefore, p.URL) }
func (p Path) pageAfter() string  { return cmp.Or(p.EndAfter, p.URL) }

// HasMoved reports whether a redirect now leads the path to another page than before.
func (p Path) HasMoved() bool { return p.EndAfter != "" && p.pageAfter() != p.pageBefore() }

// Judge sets Worse for the paths whose status is worse, for those that get a placeholder, and for those that newly end at
// a page where many do. An app that misses its data sends all visitors to its installer, by a temporary redirect.
func Judge(paths []Path) {
	for i, p := range paths {
		isFunneled := hasWorked(p) && p.HasMoved() && isFunnel(paths, p)
		paths[i].Placeholder = !p.HasMoved() && isPlaceholder(paths, p)
		paths[i].Worse = IsWorse(p.After, p.Before) || isFunneled || paths[i].Placeholder
	}
}

// Compare returns the sample's paths with the answers of two rounds, and judges them.
func (s *Sample) Compare(before, after []Answer) []Path {
	paths := slices.Clone(s.Paths)
	for i := range paths {
		paths[i].SetBefore(before[i])
		paths[i].SetAfter(after[i])
	}
	Judge(paths)
	return paths
}

func hasWorked(p Path) bool { return class(p.Before) == class(http.StatusOK) }

// isFunnel reports whether many of an app's pages, or half of them by a temporary redirect, newly end where a path does.
func isFunnel(paths []Path, at Path) bool {
	all, moved := map[string]bool{}, map[string]bool{}
	isDiverted := false
	for _, p := range paths {
		if p.App != at.App || !hasWorked(p) {
			continue
		}
		if isPage(p.pageBefore()) {
			all[p.pageBefore()] = true
		}
		if p.HasMoved() && p.pageAfter() == at.pageAfter() {
			moved[p.pageBefore()] = true
			isDiverted = isDiverted || p.isDiverted
		}
	}
	return len(moved) >= manyPages || (isDiverted && 2*len(moved) >= len(all))
}

// isPage is false for the URLs of files such as pictures, which a web server also serves beside an installer.
func isPage(address string) bool {
	u, err := url.Parse(address)
	return err != nil || slices.Contains([]string{"", ".html", ".htm", ".php"}, path.Ext(u.Path))
}

// Change says how the answer differs from the one before, such as "answers 500 instead of 200".
func (p Path) Change() string {
	statuses := fmt.Sprintf("answers %s instead of %s", Describe(p.After), Describe(p.Before))
	switch {
	case p.Placeholder:
		return "answers with a placeholder instead of its page"
	case !p.HasMoved():
		return statuses
	case p.After == p.Before:
		return "redirects to " + p.EndAfter
	}
	return "redirects to " + p.EndAfter + " and " + statuses
}

// Objection describes the paths that Judge has found worse, or returns "".
func Objection(paths []Path) string {
	worse := slices.DeleteFunc(slices.Clone(paths), func(p Path) bool { return !p.Worse })
	if len(worse) == 0 {
		return ""
	}
	text := worse[0].Change() + " at " + worse[0].URL
	if len(worse) > 1 {
		text += fmt.Sprintf(" (and worse at %d more)", len(worse)-1)
	}
	return text
}

// MostlyFails reports whether more than half of the paths that have worked now end in a server error.
func MostlyFails(paths []Path) bool {
	worked, failed := 0, 0
	for _, p := range paths {
		if class(p.Before) > class(http.StatusFound) {
			continue
		}
		worked++
		if HasFailed(p.After) {
			failed++
		}
	}
	return 2*failed > worked
}
