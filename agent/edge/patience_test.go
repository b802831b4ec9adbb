package edge

import (
	"net/http"
	"testing"
	"time"
)

func TestAnAnswerWaitsWhileTheWriterIsCopying(t *testing.T) {
	for _, isConfirmed := range []bool{true, false} {
		inBubble(t, says("saved"), func(t *testing.T, b *bubble) {
			b.putVolume("data", nil)
			v := b.send(http.MethodPost)
			question := "data 1 on a"
			for range confirmPatience / (5 * time.Second) {
				<-time.After(5*time.Second - confirmPause)
				b.asked(question) <- stillCopying(7)
				<-time.After(confirmPause)
				b.has(v, nothing)
				question = "data 1 on a, ticket 7, patient true"
			}
			last := b.asked("data 1 on a, ticket 7, patient false")
			if isConfirmed {
				last <- nil
				b.has(v, saved)
				return
			}
			<-time.After(confirmTimeout)
			b.has(v, "503")
		})
	}
}
