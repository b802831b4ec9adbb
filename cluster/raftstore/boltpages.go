package raftstore

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"io"
	"os"

	"go.etcd.io/bbolt"
)

// The pages of bolt's trees. A page has a header, an element for each key, and then the keys and values.
const (
	boltBranchPage  = 0x01
	boltLeafPage    = 0x02
	boltBucketFlag  = 0x01 // of an element whose value describes a bucket
	boltElementSize = 16
	boltBucketSize  = 16 // of such a description, which begins with the ID of the bucket's root page
)

// pageHeader is the start of a page.
type pageHeader struct {
	ID       uint64
	Kind     uint16
	Elements uint16
	Overflow uint32 // the number of following pages that belong to this one
}

// pageElement is a key of a page.
type pageElement struct {
	key    []byte
	child  uint64 // in a branch: the page with the keys from this one on
	bucket uint64 // in a leaf: the root page of the bucket with this name, or 0
}

// pageChecker follows the trees of one file.
type pageChecker struct {
	file     io.ReaderAt
	pageSize uint64
	isUsed   []bool // by the ID of the page
}

// checkPages checks that the pages form trees with ordered keys. Bolt does the same when it opens a file for writing,
// and in Tx.Check. But without a stored freelist, both use a goroutine that can crash the process.
func checkPages(tx *bbolt.Tx) error {
	file, err := os.Open(tx.DB().Path())
	if err != nil {
		return err
	}
	defer file.Close()
	pageSize := int64(tx.DB().Info().PageSize)
	c := pageChecker{file: file, pageSize: uint64(pageSize), isUsed: make([]bool, tx.Size()/pageSize)}
	if err := c.checkTree(uint64(tx.Cursor().Bucket().Root()), nil, nil); err != nil {
		return fmt.Errorf("the file is damaged: %w", err)
	}
	return nil
}

// checkTree checks a page and all below it. Their keys must be at least from, and below until unless that is nil.
func (c *pageChecker) checkTree(id uint64, from, until []byte) error {
	header, page, err := c.read(id)
	if err != nil {
		return err
	}
	elements := make([]pageElement, header.Elements)
	for i := range elements {
		var fits bool
		if elements[i], fits = parseElement(page, header.Kind, i); !fits {
			return fmt.Errorf("a key or value of page %d lies outside of it", id)
		}
	}
	for i, element := range elements {
		next := until
		if i+1 < len(elements) {
			next = elements[i+1].key
		}
		switch {
		case bytes.Compare(element.key, from) < 0, next != nil && bytes.Compare(element.key, next) >= 0:
			err = fmt.Errorf("the keys of page %d are out of order", id)
		case header.Kind == boltBranchPage:
			err = c.checkTree(element.child, element.key, next)
		case element.bucket != 0:
			err = c.checkTree(element.bucket, nil, nil)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// read returns a page with its overflow. Each page may be read only once.
func (c *pageChecker) read(id uint64) (header pageHeader, page []byte, err error) {
	pages := uint64(len(c.isUsed))
	if id >= pages {
		return header, nil, fmt.Errorf("page %d does not exist", id)
	}
	start := int64(id * c.pageSize)
	if err := binary.Read(io.NewSectionReader(c.file, start, boltPageHeader), binary.NativeEndian, &header); err != nil {
		return header, nil, fmt.Errorf("read page %d: %w", id, err)
	}
	end := id + 1 + uint64(header.Overflow)
	isOfTree := header.Kind == boltLeafPage || header.Kind == boltBranchPage && header.Elements > 0
	if header.ID != id || !isOfTree || end > pages {
		return header, nil, fmt.Errorf("the header of page %d is invalid", id)
	}
	for i := id; i < end; i++ {
		if c.isUsed[i] {
			return header, nil, fmt.Errorf("page %d is used twice", i)
		}
		c.isUsed[i] = true
	}
	page = make([]byte, (end-id)*c.pageSize)
	if _, err := c.file.ReadAt(page, start); err != nil {
		return header, nil, fmt.Errorf("read page %d: %w", id, err)
	}
	return header, page, nil
}

// parseElement returns the element with an index, and reports whether all of it lies within the page.
func parseElement(page []byte, kind uint16, index int) (element pageElement, fits bool) {
	start := boltPageHeader + index*boltElementSize
	if start+boltElementSize > len(page) {
		return element, false
	}
	data := page[start:] // The position of a key counts from its element.
	field := func(i int) uint64 { return uint64(binary.NativeEndian.Uint32(data[4*i:])) }
	var flags, position, keySize, valueSize uint64
	if kind == boltBranchPage {
		position, keySize = field(0), field(1)
		element.child = binary.NativeEndian.Uint64(data[8:])
	} else {
		flags, position, keySize, valueSize = field(0), field(1), field(2), field(3)
	}
	isBucket := flags&boltBucketFlag != 0
	if position+keySize+valueSize > uint64(len(data)) || isBucket && valueSize < boltBucketSize {
		return element, false
	}
	element.key = data[position : position+keySize]
	if isBucket {
		element.bucket = binary.NativeEndian.Uint64(data[position+keySize:])
	}
	return element, true
}
