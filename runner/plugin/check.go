package plugin

import "slices"

// Checker is a body, as Configurable.NewBody returns it, whose values can be checked before anything is built.
type Checker interface {
	// Check returns an error that the stage would certainly have. It does not use the network, and may change
	// the body. Values that are not known yet are missing from it.
	Check(req *CheckRequest) error
}

// Producer is the body of a builder that knows what it will make.
type Producer interface {
	Produces(req *CheckRequest) ArtifactKind
}

// ArtifactKind is what a build makes.
type ArtifactKind int

// The kinds of artifacts.
const (
	AnyArtifact   ArtifactKind = iota // not known
	ImageArtifact                     // a container image, or a name
	PathArtifact                      // a file or a directory
	NoArtifact
)

// CheckRequest is the input of Checker.
type CheckRequest struct {
	App          App
	Incomplete   []string     // attributes, of any block, whose values or some of whose elements are not known yet
	FinalFiles   bool         // the stage will find the files that are there now; otherwise Check must not look at any
	Artifact     ArtifactKind // that a registry or a platform will get
	Port         int          // from the url block; 0: none, or not known
	NoEntrypoint bool         // the project file disables the entrypoint
	BackedUp     []string     // volumes that have backup blocks
	Platform     any          // for releasers: the checked body of the deploy stage; nil: not known
}

// Knows reports whether the body has all that these attributes will have.
func (r *CheckRequest) Knows(attributes ...string) bool {
	return !slices.ContainsFunc(attributes, func(name string) bool { return slices.Contains(r.Incomplete, name) })
}

// LacksImage reports whether the artifact is certainly no image.
func (r *CheckRequest) LacksImage() bool {
	return r.Artifact == PathArtifact || r.Artifact == NoArtifact
}
