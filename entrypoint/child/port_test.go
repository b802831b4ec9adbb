package child

import (
	"context"
	"os"
	"strconv"
	"sync"
	"testing"
	"time"

	"waypoint/api/entrypointpb"
	"waypoint/entrypoint/files"
)

func TestThePortIsKnownBeforeTheChildRuns(t *testing.T) {
	var tasks sync.WaitGroup
	defer tasks.Wait()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()

	var announced, announcedAtStart, given string
	reaper := NewReaper(func(path string, argv []string, attr *os.ProcAttr) (int, error) {
		announcedAtStart, given = announced, Getenv(attr.Env, EnvPort)
		return StartProcess(path, argv, attr)
	})
	tasks.Go(func() { reaper.Run(ctx) })
	Run(Config{
		Argv: []string{"true"}, Env: []string{"PATH=" + os.Getenv("PATH")}, Stdin: os.Stdin, ChoosePort: true,
		ConfigDeadline: time.Now(), Reaper: reaper, Files: files.NewSet((*os.File).Write),
		BeforeStart: func(port uint32) { announced = strconv.Itoa(int(port)) },
		Report:      func(*entrypointpb.ChildState) {},
		Log:         func(string) {},
	})
	if given == "" || announcedAtStart != given {
		t.Errorf("the child has started with the port %q, while exec sessions would get %q", given, announcedAtStart)
	}
}
