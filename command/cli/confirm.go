package cli

import (
	"bufio"
	"fmt"
	"strings"
)

// Approval is the flag that answers a question in advance.
type Approval struct {
	Given bool // the user has answered in advance
}

// ApprovalFlag adds -auto-approve and its alias -yes, which answer the command's question with yes.
func ApprovalFlag(f *Flags) *Approval {
	a := &Approval{}
	f.Bool(&a.Given, "auto-approve",
		"skip the confirmation prompt; without a terminal, a command that needs confirmation fails unless you "+
			"pass this flag")
	f.Alias("yes", "auto-approve")
	return a
}

// Confirm asks the question and returns an error unless the answer is yes.
func (a *Approval) Confirm(env *Env, question string) error {
	if a.Given {
		return nil
	}
	if !env.Terminal.Is(env.Stdin) {
		return Usagef("%s There is no terminal to confirm on: pass -auto-approve", question)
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

// ConfirmEffect is like Confirm, for a question that follows a description of what the command drops. It prints that
// description also if the approval was given beforehand.
func (a *Approval) ConfirmEffect(env *Env, effect, question string) error {
	if a.Given {
		fmt.Fprintln(env.Stderr, effect)
	}
	return a.Confirm(env, effect+" "+question)
}
