package version

import (
	"fmt"
	"strings"
)

const documentHead = `# Protocol versions

<!-- Generated from version/releases.go by "make generate". -->

Waypoint's programs talk through three protocols. Command lines and runners use **api** with servers, instances use
**entrypoint**, and servers use **node** with each other.

Each release speaks a range of versions of each protocol, and two programs use the highest version that they share.
For example, servers of 0.1 and 0.2 use node version 2, so what version 3 adds is available once all run 0.2. If two
programs share no version, the error says which one is too old. Consecutive releases always share one, so everything
can be [upgraded](../operations/upgrade.md) step by step.

| release | api | entrypoint | node | what is new |
|---|---|---|---|---|
`

// Markdown returns the table of releases as a Markdown page.
func Markdown() string {
	var page strings.Builder
	page.WriteString(documentHead)
	for _, row := range Releases() {
		fmt.Fprintf(&page, "| %s | %s | %s | %s | %s |\n", row.Name, row.API, row.Entrypoint, row.Node, row.Changes)
	}
	return page.String()
}

// String returns "3" or "3 to 5".
func (s Span) String() string {
	if s.Min == s.Current {
		return fmt.Sprint(s.Current)
	}
	return fmt.Sprintf("%d to %d", s.Min, s.Current)
}
