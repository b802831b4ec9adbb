package census

import (
	"bytes"
	"encoding/binary"
	"errors"
	"io"
	"io/fs"
	"maps"
	"os"
	"strings"
)

// This file counts the rows of a SQLite database by the headers of its pages. See https://sqlite.org/fileformat.html.
// Most images have no client for SQLite, and a library would add several MB to the entrypoint.

const (
	sqliteMagic      = "SQLite format 3\x00"
	fileHeaderSize   = 100
	walHeaderSize    = 32
	frameHeaderSize  = 24
	smallestPageSize = 512
	largestPageSize  = 65536
	// maxTreeDepth is SQLite's own limit.
	maxTreeDepth = 20

	indexInterior = 2
	tableInterior = 5
	indexLeaf     = 10
	tableLeaf     = 13
)

var errDamaged = errors.New("it is damaged, or has changed meanwhile")

func isSQLite(path string, size int64) bool {
	if size == 0 || size%smallestPageSize != 0 {
		return false
	}
	file, err := os.Open(path)
	if err != nil {
		return false
	}
	defer file.Close()
	head := make([]byte, len(sqliteMagic))
	_, err = io.ReadFull(file, head)
	return err == nil && string(head) == sqliteMagic
}

// sqliteFile reads the pages of a database as of its last commit.
type sqliteFile struct {
	main, wal *os.File
	pageSize  int64
	inWAL     map[uint32]int64 // the offsets of the pages that the write-ahead log replaces
	budget    int64            // how many more pages may be read; only a tree with a cycle uses it up
}

// sqliteTable is a table of a database.
type sqliteTable struct {
	root    uint32   // its first page
	columns []string // nil if its statement is too long for a page
	rows    int64
}

// countRows returns the tables of a database by their names.
func countRows(path string) (map[string]*sqliteTable, error) {
	f := &sqliteFile{inWAL: map[uint32]int64{}}
	var err error
	f.main, err = os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.main.Close()
	if err := f.readHeader(); err != nil {
		return nil, err
	}
	f.wal, err = os.Open(path + "-wal")
	if err == nil {
		defer f.wal.Close()
		f.readWAL()
	} else if !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	tables, err := f.tables()
	if err != nil {
		return nil, err
	}
	for _, t := range tables {
		if err := f.walk(t.root, 0, func([]byte) { t.rows++ }); err != nil {
			return nil, err
		}
	}
	return tables, nil
}

func (f *sqliteFile) readHeader() error {
	var header [fileHeaderSize]byte
	_, readErr := f.main.ReadAt(header[:], 0)
	info, statErr := f.main.Stat()
	if err := errors.Join(readErr, statErr); err != nil {
		return err
	}
	f.pageSize = int64(binary.BigEndian.Uint16(header[16:]))
	if f.pageSize == 1 {
		f.pageSize = largestPageSize
	}
	if f.pageSize < smallestPageSize {
		return errDamaged
	}
	f.budget = info.Size() / f.pageSize
	return nil
}

// readWAL finds the committed frames. Those with another salt are left over from before the log's last restart.
func (f *sqliteFile) readWAL() {
	var header [walHeaderSize]byte
	if _, err := f.wal.ReadAt(header[:], 0); err != nil {
		return // It is empty.
	}
	pending := map[uint32]int64{}
	for offset := int64(walHeaderSize); ; offset += frameHeaderSize + f.pageSize {
		var frame [frameHeaderSize]byte
		if _, err := f.wal.ReadAt(frame[:], offset); err != nil || !bytes.Equal(frame[8:16], header[16:24]) {
			return
		}
		pending[binary.BigEndian.Uint32(frame[:])] = offset + frameHeaderSize
		f.budget++
		if isCommit := binary.BigEndian.Uint32(frame[4:]) != 0; isCommit {
			maps.Copy(f.inWAL, pending)
			clear(pending)
		}
	}
}

func (f *sqliteFile) readPage(number uint32) ([]byte, error) {
	f.budget--
	file, offset := f.main, (int64(number)-1)*f.pageSize
	if inWAL, isNewer := f.inWAL[number]; isNewer {
		file, offset = f.wal, inWAL
	}
	page := make([]byte, f.pageSize)
	if _, err := file.ReadAt(page, offset); err != nil || f.budget < 0 {
		return nil, errDamaged
	}
	return page, nil
}

// walk calls visit for each row in the b-tree at a page. It passes the page's bytes from the row's cell on.
// A table without row IDs is stored as an index, whose interior pages have rows too.
func (f *sqliteFile) walk(number uint32, depth int, visit func(cell []byte)) error {
	page, err := f.readPage(number)
	if err != nil || depth > maxTreeDepth {
		return errDamaged
	}
	header := page
	if number == 1 {
		header = page[fileHeaderSize:]
	}
	kind, cells, pointers := header[0], int(binary.BigEndian.Uint16(header[3:])), header[8:]
	isInterior := kind == tableInterior || kind == indexInterior
	if isInterior {
		pointers = header[12:]
	}
	if (!isInterior && kind != tableLeaf && kind != indexLeaf) || 2*cells > len(pointers) {
		return errDamaged
	}
	for i := range cells {
		offset := int(binary.BigEndian.Uint16(pointers[2*i:]))
		if offset+4 > len(page) {
			return errDamaged
		}
		if kind != tableInterior {
			visit(page[offset:])
		}
		if !isInterior {
			continue
		}
		if err := f.walk(binary.BigEndian.Uint32(page[offset:]), depth+1, visit); err != nil {
			return err
		}
	}
	if !isInterior {
		return nil
	}
	return f.walk(binary.BigEndian.Uint32(header[8:]), depth+1, visit)
}

// tables returns the tables by their names, without their rows.
func (f *sqliteFile) tables() (map[string]*sqliteTable, error) {
	tables := map[string]*sqliteTable{}
	var failure error
	err := f.walk(1, 0, func(cell []byte) {
		columns := schemaColumns(cell, f.pageSize)
		if columns == nil {
			failure = errors.New("its schema cannot be read")
			return
		}
		name, root := string(columns[1]), uint32(0)
		for _, b := range columns[3] {
			root = root<<8 | uint32(b)
		}
		if bytes.IndexByte(columns[0], 0) >= 0 {
			failure = errors.New("its text is not UTF-8")
		}
		isVirtual := root == 0
		if string(columns[0]) == "table" && !isVirtual && !strings.HasPrefix(name, "sqlite_") {
			tables[name] = &sqliteTable{root: root, columns: columnsOf(string(columns[4]))}
		}
	})
	return tables, errors.Join(err, failure)
}

// schemaColumns returns the columns type, name, tbl_name, rootpage and sql from a cell of the table sqlite_schema, or nil.
// The last one is empty if the record continues on other pages.
func schemaColumns(cell []byte, pageSize int64) (columns [][]byte) {
	const pageOverhead = 35
	recordSize, rest := varint(cell)
	_, record := varint(rest) // the row ID
	headerSize, types := varint(record)
	if headerSize > uint64(len(record)) {
		return nil
	}
	values := record[headerSize:]
	for i := range 5 {
		if i == 4 && recordSize > uint64(pageSize-pageOverhead) {
			return append(columns, nil)
		}

		var serialType, size uint64
		serialType, types = varint(types)
		switch {
		case serialType >= 12: // a text or a blob
			size = (serialType - 12) / 2
		case serialType <= 4: // NULL, or an integer with so many bytes
			size = serialType
		case serialType != 8: // the number 0
			return nil
		}
		if size > uint64(len(values)) {
			return nil
		}
		columns = append(columns, values[:size])
		values = values[size:]
	}
	return columns
}

// varint reads an integer of SQLite's variable length. The ninth byte of one has eight bits.
func varint(data []byte) (value uint64, rest []byte) {
	for i, b := range data {
		if i == 8 {
			return value<<8 | uint64(b), data[i+1:]
		}
		value = value<<7 | uint64(b&0x7f)
		if b < 0x80 {
			return value, data[i+1:]
		}
	}
	return value, nil
}
