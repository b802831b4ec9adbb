package projectfile_test

import (
	"testing"

	"waypoint/runner/projectfile"
	"waypoint/test/released"
)

// Project files that worked with a release work with every later one. A renamed attribute keeps its old
// name, and this test says where else to look for it.
func TestReleasedAttributesAreKept(t *testing.T) {
	released.Hold(t, "../..", "attributes.txt", attributes(t))
}

// attributes lists what project files can use, by sections of the reference: "build: `docker-pull`: auth.username".
func attributes(t *testing.T) []string {
	var found []string
	for _, s := range blockSections(t) {
		for _, f := range s.types.fields(s.body) {
			found = append(found, s.key+": "+f.name)
		}
	}
	for _, s := range pluginSections(t) {
		found = append(found, s.types.paths(s.body, s.key+": ")...)
	}
	for name := range projectfile.Functions() {
		found = append(found, "function "+name)
	}
	return found
}

// paths lists the attributes and blocks of a type and of the blocks in it, each after prefix.
func (all structs) paths(name, prefix string) []string {
	var found []string
	for _, f := range all.fields(name) {
		found = append(found, prefix+f.name)
		if f.kind == "block" && all.documented(f.typ) {
			found = append(found, all.paths(f.typ, prefix+f.name+".")...)
		}
	}
	return found
}
