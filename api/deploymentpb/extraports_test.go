package deploymentpb

import (
	"math/rand/v2"
	"testing"
)

func TestSplitAppPortIsTheInverseOfJoin(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	for range 5000 {
		port := random.Uint32N(1 << 16)
		if app, got := SplitAppPort(JoinAppPort("web", port)); app != "web" || got != port {
			t.Fatalf("port %d comes back as %q and %d", port, app, got)
		}
		text := "web:"
		for range random.IntN(7) {
			text += string("0179:+"[random.IntN(6)])
		}
		if app, port := SplitAppPort(text); JoinAppPort(app, port) != text || port > 65535 {
			t.Fatalf("%q is read as %q and %d", text, app, port)
		}
	}
}
