// Package census counts the files and the SQLite rows in the volumes of a container, and finds the large losses between two
// counts. It must not know the cluster, and changes no file.
package census

import (
	"fmt"
	"io"
	"slices"
	"strings"
	"unicode"
)

// Kind says what an item is.
type Kind string

const (
	// Scope is a volume or a database server that was counted.
	Scope Kind = "scope"
	// Directory has the files in and below a directory.
	Directory Kind = "directory"
	// Folded is a directory with so many others in it that these have no items of their own.
	Folded Kind = "folded"
	// Table has the rows of a table.
	Table Kind = "table"
	// DisposableTable is one whose rows may go. It counts only as a place to which other rows have moved.
	DisposableTable Kind = "disposable-table"
	// Columns has the key of a table, and the names of its columns in Title, with spaces between them.
	Columns Kind = "columns"
	// Server is the data directory of the database server in Title, whose files say nothing about its rows.
	Server Kind = "server"
	// Uncounted stands for all items whose keys begin with its own. Its Title also has the reason.
	Uncounted Kind = "uncounted"
)

// The titles of the items of kind Server.
const (
	PostgreSQL = "PostgreSQL"
	MySQL      = "MySQL or MariaDB"
	MongoDB    = "MongoDB"
)

// Item is one result of a count.
type Item struct {
	Kind Kind
	// Key is the same in all containers that see the item. It begins with Scope, which is the key of an item of that kind.
	Key, Scope string
	// Title is for display, such as "directory /data/uploads".
	Title        string
	Count, Bytes int64
}

const itemFormat = "%s %q %q %q %d %d\n"

// Encode writes the item as one line.
func (i Item) Encode(w io.Writer) error {
	_, err := fmt.Fprintf(w, itemFormat, i.Kind, i.Key, i.Scope, i.Title, i.Count, i.Bytes)
	return err
}

// Decode reads the lines of Encode.
func Decode(text string) (items []Item, _ error) {
	for line := range strings.Lines(text) {
		var i Item
		if _, err := fmt.Sscanf(line, itemFormat, &i.Kind, &i.Key, &i.Scope, &i.Title, &i.Count, &i.Bytes); err != nil {
			return nil, fmt.Errorf("read the line %.80q of a count: %w", line, err)
		}
		items = append(items, i)
	}
	return items, nil
}

// disposableWords are in the names of tables and directories that apps empty or rebuild as a matter of course.
const disposableWords = "cache cached tmp temp session log queue lock token nonce transient thumb thumbnail fts search index " +
	"migration compiled"

// IsDisposable reports whether one of the words in a name, such as "page_cache" or "UserSessions", says that its data may go.
func IsDisposable(name string) bool {
	var spaced strings.Builder
	for i, r := range name {
		if i > 0 && unicode.IsUpper(r) && unicode.IsLower(rune(name[i-1])) {
			spaced.WriteByte(' ')
		}
		spaced.WriteRune(unicode.ToLower(r))
	}
	known := strings.Fields(disposableWords)
	words := strings.FieldsFunc(spaced.String(), func(r rune) bool { return !unicode.IsLetter(r) })
	return slices.ContainsFunc(words, func(word string) bool { return slices.Contains(known, strings.TrimSuffix(word, "s")) })
}

// KindOfTable returns Table or DisposableTable.
func KindOfTable(name string) Kind {
	if IsDisposable(name) {
		return DisposableTable
	}
	return Table
}
