// Package recipe converts the evaluated apps of a project file to recipes, and recipes back to a project.
//
// It must not know jobs, or call the cluster. Whoever may deploy can store any content, so a project from recipes needs
// the same confinement as one from a file.
//
// A recipe has the results of expressions, not the expressions. In another workspace or cluster, they therefore keep
// the values that they had in the source, except for what move.go adapts and for the URLs of databases.
package recipe
