package engine

import (
	"fmt"
	"io"
	"time"

	"waypoint/internal/amount"
)

// pullReportPause is the time between two lines about a pull.
const pullReportPause = 5 * time.Second

// pullProgress adds up an engine's messages about the layers of an image.
type pullProgress struct {
	downloaded, unpacked map[string]int64 // by layer
	reportedAt           time.Time
}

func newPullProgress() *pullProgress {
	return &pullProgress{downloaded: map[string]int64{}, unpacked: map[string]int64{}, reportedAt: time.Now()}
}

func (p *pullProgress) note(status, layer string, bytes int64) {
	switch status {
	case "Downloading":
		p.downloaded[layer] = bytes
	case "Extracting":
		p.unpacked[layer] = bytes
	}
}

// report prints a line, unless the last one is recent.
func (p *pullProgress) report(output io.Writer) {
	if time.Since(p.reportedAt) < pullReportPause {
		return
	}
	p.reportedAt = time.Now()

	var downloaded, unpacked int64
	for layer, bytes := range p.downloaded {
		downloaded += max(bytes, p.unpacked[layer])
		unpacked += p.unpacked[layer]
	}
	text := amount.Bytes(uint64(downloaded)) + " downloaded"
	if unpacked >= 1<<20 { // Containerd's image store reports seconds here.
		text += ", " + amount.Bytes(uint64(unpacked)) + " of them unpacked"
	}
	fmt.Fprintln(output, text)
}
