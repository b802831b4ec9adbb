// Package previews has the two tasks of the leader that look after previews. One compares them with the open pull
// requests of their Git hosts, and the other takes each preview from one job to the next.
//
// It must not know what those jobs do, nor what a webhook has said. Only the times of the next comparisons and the
// hosts' last answers are in its memory: a new leader compares all projects at once.
//
// A preview takes each step together with its job, and a Git host's silence removes no preview. The functions
// fsm.advancePreview and decide ensure that, and a property test checks it.
package previews
