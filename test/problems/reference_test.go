package problems_test

import (
	"os"
	"regexp"
	"slices"
	"testing"

	"waypoint/test/must"
)

func TestReferenceListsEachKind(t *testing.T) {
	const document = "../../docs/reference/problems.md"
	page, err := os.ReadFile(document)
	must.NoError(t, err)
	var listed, kinds []string
	name := regexp.MustCompile("[a-z-]+")
	for _, firstCell := range regexp.MustCompile("(?m)^\\| `[^|]*").FindAllString(string(page), -1) {
		listed = append(listed, name.FindAllString(firstCell, -1)...)
	}
	for kind := range examples() {
		kinds = append(kinds, string(kind))
	}
	slices.Sort(listed)
	slices.Sort(kinds)
	if !slices.Equal(listed, kinds) {
		t.Errorf("%s lists these kinds:\n%v\nwant:\n%v", document, listed, kinds)
	}
}
