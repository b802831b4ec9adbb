package drain

import (
	"encoding/json"
	"strconv"
)

// lokiFormat is the JSON of Loki's push API. Each node has streams of its own, because Loki rejects lines that are
// much older than the newest of their stream, as those from a buffer can be.
type lokiFormat struct{ node string }

type lokiStream struct {
	Labels map[string]string `json:"stream"`
	Values [][2]string       `json:"values"` // Unix nanoseconds and text
}

func (f lokiFormat) encode(lines []record) ([]byte, string) {
	var streams []lokiStream
	streamKey := func(r record) [2]string { return [2]string{r.sequence.GetId(), r.source()} }
	for _, group := range grouped(lines, streamKey) {
		stream := lokiStream{Labels: map[string]string{"source": group[0].source()}}
		for _, l := range labels(group[0].sequence, f.node) {
			stream.Labels[l.name] = l.value
		}
		for _, r := range group {
			stream.Values = append(stream.Values, [2]string{strconv.FormatInt(r.line.GetTime(), 10), r.text})
		}
		streams = append(streams, stream)
	}
	body, _ := json.Marshal(map[string]any{"streams": streams}) // there are only strings
	return body, "application/json"
}

func (lokiFormat) rejected([]byte) (int, string) { return 0, "" }

// failure does not take status 500 as final, because Loki's push API expects clients to retry it.
func (lokiFormat) failure(status int, answer []byte) (reason string, final bool) {
	return string(answer), blamesContent(status)
}
