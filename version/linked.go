package version

import (
	"fmt"
	"strings"
)

// linked has more rows for the table of releases. Only tests of upgrades let the linker
// set it, to build releases that do not exist yet. A row is "6.0 5-6 3-4 2-3": the name,
// and the versions of the API, entrypoint and node protocols; rows are separated by ";".
var linked string

// linkedReleases returns the rows in linked.
func linkedReleases() []ReleaseRow {
	if linked == "" {
		return nil
	}
	var rows []ReleaseRow
	for text := range strings.SplitSeq(linked, ";") {
		row := ReleaseRow{Changes: "Set by the linker."}
		_, err := fmt.Sscanf(text, "%s %d-%d %d-%d %d-%d", &row.Name,
			&row.API.Min, &row.API.Current,
			&row.Entrypoint.Min, &row.Entrypoint.Current,
			&row.Node.Min, &row.Node.Current)
		if err != nil {
			panic(fmt.Sprintf("the linker has set the release %q: %v", text, err))
		}
		rows = append(rows, row)
	}
	return rows
}
