// Command testsum reads the output of "go test -json". It prints a line for each package, the output of what has failed,
// and at the end the numbers of passed, failed and skipped tests. It must not know any test or package by name.
//
// Its arguments are the packages that must report. It exits with 0 only if some test has passed and nothing has failed.
package main

import (
	"flag"
	"fmt"
	"os"
)

func main() {
	listSkipped := flag.Bool("skipped", false, "print why each skipped test was skipped")
	closing := flag.String("closing", "", "a `line` to print after the numbers")
	repeat := flag.String("repeat", "", "the `command` of the tests without their packages, to repeat those that have timed out")
	flag.Parse()

	s := newSummary(os.Stdout, *listSkipped)
	if err := s.read(os.Stdin); err != nil {
		fmt.Fprintln(os.Stderr, "testsum: read the output of the tests:", err)
		os.Exit(1)
	}
	s.expect(flag.Args())
	if *repeat != "" {
		s.repeatFailures(*repeat)
	}

	ok := s.printTotals()
	if *closing != "" {
		fmt.Println(*closing)
	}
	if !ok {
		os.Exit(1)
	}
}
