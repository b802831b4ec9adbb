package filetree

import (
	"bufio"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"strings"
	"time"
)

// This file lets a copy continue. The target lists what it has, and the source compares that survey with its own files
// while it walks them in the same order, so neither keeps a list in memory.

const (
	// partPrefix begins the names of incomplete files. They are never packed.
	partPrefix = ".waypoint-part-"
	// The record offsetRecord of a tar header says that its content continues a part, at this offset. The record
	// deleteRecord says that the source lacks the file.
	offsetRecord = "WAYPOINT.offset"
	deleteRecord = "WAYPOINT.delete"
	// anyOwner stands for the owner in a survey by somebody who cannot set owners, or who would not change that one.
	anyOwner = -1
)

func digest(text string) string { return fmt.Sprintf("%.8x", sha256.Sum256([]byte(text))) }

// partsOf returns the directory with the incomplete files for a target, and how their names begin.
func partsOf(target string, single bool) (dir, prefix string) {
	if single {
		return path.Dir(target), partPrefix + digest(path.Base(target))
	}
	return target, partPrefix + digest(".")
}

// partKey ends the name of an incomplete file. It changes with the source, so that two versions are never joined.
func partKey(name string, size int64, modTime time.Time) string {
	return digest(fmt.Sprint(name, "/", size, modTime.UnixNano()))
}

// survey lists the parts of a target by their keys, with the mode fs.ModeTemporary, and then its files. In place of a
// link, a regular file has the digest of its attributes, which releases before 0.5 neither write nor read.
func survey(root *os.Root, target string, req Request, out io.Writer) error {
	err := surveyParts(root, target, req.Single, out)
	if err == nil {
		setsOwners := os.Geteuid() == 0
		err = source{root: root, path: target, follows: !req.Single}.walk(AllLevels, func(f found) error {
			keepsOwner := req.Adopt && ownerOf(f.info) != Owner{}
			if !setsOwners || keepsOwner {
				f.UID = anyOwner
			}
			if f.Mode.IsRegular() {
				f.Link = f.surveyDigest(req)
			}
			return f.Encode(out)
		})
	}
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, fs.ErrPermission) {
		return nil // What is not listed is copied.
	}
	return err
}

// surveyDigest covers the attributes of a regular file and, if the request asks for that, its content. It is empty if it
// cannot be computed.
func (f found) surveyDigest(req Request) string {
	if !req.ByContent {
		return f.attributeDigest(req)
	}
	content := sha256.New()
	if f.copyContent(content, 0) != nil {
		return ""
	}
	return fmt.Sprintf("%s%x", f.attributeDigest(req), content.Sum(nil))
}

// hasDigest compares a file with the digest in a survey. A content that the target could not read counts as different.
func (f found) hasDigest(surveyed string, req Request) bool {
	if surveyed == "" {
		return !req.ByContent
	}
	return surveyed == f.surveyDigest(req)
}

func surveyParts(root *os.Root, target string, single bool, out io.Writer) error {
	name, prefix := partsOf(target, single)
	dir, err := root.OpenRoot(name)
	if err != nil {
		return named(name, err)
	}
	defer dir.Close()
	parts, err := namesIn(dir, prefix)
	for _, part := range parts {
		if info, missing := dir.Lstat(part); missing == nil && err == nil {
			err = Entry{Path: strings.TrimPrefix(part, prefix), Mode: fs.ModeTemporary, Size: info.Size()}.Encode(out)
		}
	}
	return err
}

// surveyReader reads a survey.
type surveyReader struct {
	lines *bufio.Scanner
	next  *Entry           // nil at the end
	parts map[string]int64 // the sizes of the parts, by their keys
}

func (s *surveyReader) advance() (err error) {
	for {
		s.next, err = scanEntry(s.lines)
		switch {
		case s.next == nil:
			return err
		case s.next.Mode == fs.ModeTemporary:
			s.parts[s.next.Path] = s.next.Size
		case s.next.Path != "." && strings.HasPrefix(s.next.Path, partPrefix):
		default:
			return nil
		}
	}
}

// seek returns the entry with a path, or nil. It calls passed for the entries before that path. The empty path comes
// after all others.
func (s *surveyReader) seek(name string, passed func(name string) error) (*Entry, error) {
	for s.next != nil && (name == "" || sortKey(s.next.Path) <= sortKey(name)) {
		e := s.next
		if err := s.advance(); err != nil || e.Path == name {
			return e, err
		}
		if err := passed(e.Path); err != nil {
			return nil, err
		}
	}
	return nil, nil
}

// sortKey orders paths as a walk does.
func sortKey(name string) string {
	if name == "." {
		return ""
	}
	return strings.ReplaceAll(name, "/", "\x00")
}

// isCopyOf reports whether the target's file looks like that of the source, without a look at its content.
func (e *Entry) isCopyOf(source Entry) bool {
	if e == nil {
		return false
	}
	sameOwner := e.UID == anyOwner || (e.UID == source.UID && e.GID == source.GID)
	return sameOwner && e.Mode == source.Mode && e.Size == source.Size && e.ModTime.Equal(source.ModTime)
}
