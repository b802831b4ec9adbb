package cli

import (
	"bufio"
	"fmt"
	"strings"
)

// Approval is the flag that answers a question in advance.
type Approval struct {
	Flag  string // the name of the flag, without the dash
	Given bool   // the user has answered in advance
}

// AutoApproveFlag adds -auto-approve.
func AutoApproveFlag(f *Flags) *Approval { return ApprovalFlag(f, "auto-approve") }

// ApprovalFlag adds a flag with this name that answers the command's question with yes.
func ApprovalFlag(f *Flags, name string) *Approval {
	a := &Approval{Flag: name}
	f.Bool(&a.Given, name, "do not ask for confirmation; required without a terminal")
	return a
}

// Confirm asks the question and returns an error unless the answer is yes.
func (a *Approval) Confirm(env *Env, question string) error {
	if a.Given {
		return nil
	}
	if !env.Terminal.Is(env.Stdin) {
		return Usagef("%s There is no terminal to confirm on: pass -%s", question, a.Flag)
	}
	fmt.Fprintf(env.Stderr, "%s [y/N] ", question)
	answer, err := bufio.NewReader(env.Stdin).ReadString('\n')
	if err != nil && answer == "" {
		return fmt.Errorf("read the answer: %w", err)
	}
	switch strings.ToLower(strings.TrimSpace(answer)) {
	case "y", "yes":
		return nil
	}
	fmt.Fprintln(env.Stderr, "Canceled.")
	return ExitCode(ExitFailure)
}
