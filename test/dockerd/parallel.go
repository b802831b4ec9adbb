package dockerd

import (
	"bytes"
	"cmp"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"testing"
)

// MainParallel is Main with a process, namespaces and an engine for each test, so that the tests run at the same
// time (as many as -parallel allows) although each uses fixed ports and looks at all that its engine has. With
// somebody else's engine, they run one after the other.
func MainParallel(m *testing.M, run func() int) int {
	flag.Parse()
	if flag.Lookup("test.list").Value.String() != "" {
		return m.Run()
	}
	if !canIsolate() {
		return Main(run)
	}
	tests, subtests, _ := strings.Cut(flag.Lookup("test.run").Value.String(), "/")
	names, err := exec.Command(os.Args[0], "-test.list="+cmp.Or(tests, ".")).Output()
	if err != nil {
		fmt.Fprintln(os.Stderr, "list the tests:", err)
		return 1
	}
	if len(names) == 0 {
		return m.Run() // which says so
	}
	var (
		slots   = make(chan struct{}, flag.Lookup("test.parallel").Value.(flag.Getter).Get().(int))
		running sync.WaitGroup
		mu      sync.Mutex // for the output and the result
		result  int
	)
	for name := range strings.FieldsSeq(string(names)) {
		slots <- struct{}{}
		running.Go(func() {
			defer func() { <-slots }()
			var output bytes.Buffer
			code := isolate(append(slices.Clone(os.Args[1:]), "-test.run=^"+name+"$/"+subtests), &output, &output)
			mu.Lock()
			defer mu.Unlock()
			fmt.Print(strings.TrimSuffix(output.String(), "PASS\n")) // others may still fail
			result = cmp.Or(result, code)
		})
	}
	running.Wait()

	// Without a closing line, "go test -json" takes the result of the package for that of a parallel test that ends last.
	if result == 0 {
		fmt.Println("PASS")
	} else {
		fmt.Println("FAIL")
	}
	return result
}
