package remote

import (
	"bufio"
	"fmt"
	"io"
	"strconv"
	"strings"

	"waypoint/errs"
)

// Git's protocol consists of packets: four hexadecimal digits with the length of the packet,
// and its text. Lengths below 4 are markers.
const (
	flushPacket     = "0000" // end of a list
	delimiterPacket = "0001" // end of the options of a command
	maxPacket       = 65520
	maxRefs         = 200_000
)

// packet returns a packet with a text.
func packet(text string) string { return fmt.Sprintf("%04x%s\n", len(text)+5, text) }

// packets reads packets.
type packets struct{ r *bufio.Reader }

// next returns the text of the next packet. At a marker, ok is false.
func (p packets) next() (text string, ok bool, err error) {
	head := make([]byte, 4)
	if _, err := io.ReadFull(p.r, head); err != nil {
		return "", false, errs.New(errs.Unavailable, "the server has ended its answer early: %w", err)
	}
	size, err := strconv.ParseUint(string(head), 16, 16)
	if err != nil || size > maxPacket {
		return "", false, errNotGit
	}
	if size < 4 {
		return "", false, nil
	}
	body := make([]byte, size-4)
	if _, err := io.ReadFull(p.r, body); err != nil {
		return "", false, errs.New(errs.Unavailable, "the server has ended its answer early: %w", err)
	}
	text = strings.TrimSuffix(string(body), "\n")
	if message, isError := strings.CutPrefix(text, "ERR "); isError {
		return "", false, errs.New(errs.Invalid, "the server refuses: %.200q", message)
	}
	return text, true, nil
}

var errNotGit = errs.New(errs.Invalid, "the server's answer is not that of a Git server: check the URL")

// request is the command of protocol version 2 that lists refs with these prefixes. format is the
// server's feature that names its hash function; without it, only SHA-1 repositories answer.
func request(format string, prefixes []string) string {
	var b strings.Builder
	b.WriteString(packet("command=ls-refs") + packet("agent=waypoint"))
	if format != "" {
		b.WriteString(packet(format))
	}
	b.WriteString(delimiterPacket + packet("peel"))
	for _, prefix := range prefixes {
		b.WriteString(packet("ref-prefix " + prefix))
	}
	return b.String() + flushPacket
}

// advertisement is what a server says first.
type advertisement struct {
	refs   Refs   // all of them; nil with protocol version 2, in which they must be asked for
	format string // in version 2: "object-format=sha256", if the server names one
}

// readAdvertisement reads the features of protocol version 2, or the refs of older versions.
func (p packets) readAdvertisement() (a advertisement, err error) {
	line, ok, err := p.next()
	if strings.HasPrefix(line, "# service=") { // by HTTP, in a list of its own
		if _, _, err = p.next(); err == nil {
			line, ok, err = p.next()
		}
	}
	if line == "version 2" {
		for ok {
			line, ok, err = p.next()
			if strings.HasPrefix(line, "object-format=") {
				a.format = line
			}
		}
		return a, err
	}
	a.refs = Refs{}
	if ok && line != "version 1" {
		err = a.refs.add(line)
	}
	if !ok || err != nil {
		return a, err
	}
	return a, p.readRefs(a.refs)
}

// readRefs reads a list of refs.
func (p packets) readRefs(refs Refs) error {
	for {
		line, ok, err := p.next()
		if err != nil || !ok {
			return err
		}
		if err := refs.add(line); err != nil {
			return err
		}
	}
}

// add adds the ref in one line of an answer to ls-refs or of an advertisement. Both have the same form, except that
// an advertisement has the server's features after its first ref.
func (r Refs) add(line string) error {
	line, _, _ = strings.Cut(line, "\x00")
	hash, rest, _ := strings.Cut(line, " ")
	name, attributes, _ := strings.Cut(rest, " ")
	switch {
	case hash == "shallow": // the server itself lacks history
		return nil
	case CheckCommit(hash) != nil || name == "":
		return errNotGit
	case len(r) == maxRefs:
		return errs.New(errs.Exhausted, "the repository has more than %d branches and tags", maxRefs)
	}
	for attribute := range strings.FieldsSeq(attributes) {
		if peeled, ok := strings.CutPrefix(attribute, "peeled:"); ok && CheckCommit(peeled) == nil {
			hash = peeled
		}
	}
	// The line of a tag's commit, "NAME^{}", comes after the line of the tag and replaces it.
	r[strings.TrimSuffix(name, "^{}")] = hash
	return nil
}
