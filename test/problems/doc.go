// Package problems has tests that follow problems from the state to the places where people see them: the command
// "status", the start page and notifications. It must not start processes.
package problems
