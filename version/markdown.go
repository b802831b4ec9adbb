package version

import (
	"fmt"
	"strings"
)

const documentHead = `# Protocol versions

<!-- Generated from version/releases.go by "make generate". -->

This page says which releases of Waypoint's programs can work together. The programs talk through three protocols:

- Command lines and runners talk to servers with the **api** protocol.
- Instances talk to servers with the **entrypoint** protocol.
- Servers talk to each other with the **node** protocol.

Each release speaks a range of versions of each protocol, and two programs use the highest version that both of them
speak. For example, a cluster with servers of 0.7 and of 0.8 uses version 9 of the node protocol. The features of
version 10 become available once all servers run 0.8, and the upgrade is
[finalized](../operations/upgrade.md#probation).

A command fails if it needs a newer version of the api protocol than its server speaks. With servers before 0.7, it can
only read and upgrade.

If two programs have no version in common, the error says which program is too old. Two consecutive releases always
have a version in common, so you can [upgrade](../operations/upgrade.md) everything one release at a time.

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
