package main

import (
	"bufio"
	"encoding/xml"
	"fmt"
	"io"
	"regexp"
	"strings"
	"time"
)

const (
	width, height = 800, 440 // pixels
	margin        = 16
	lineHeight    = 17
	columns       = 106                     // longer lines are cut
	maxPause      = 1500 * time.Millisecond // longer pauses are shortened
	minPause      = 60 * time.Millisecond
	lastPause     = 6 * time.Second // the pause before the animation starts again
)

// colors are the classes for the parameters of the escape sequence "m".
func colors() map[string]string {
	return map[string]string{"1": "b", "2": "d", "1;31": "b r", "1;32": "b g", "1;33": "b y", "1;36": "b c"}
}

const style = `
text { font: 12px ui-monospace, SFMono-Regular, Menlo, Consolas, 'DejaVu Sans Mono', monospace; fill: #e6edf3; white-space: pre }
.b { font-weight: 600 } .d { fill: #9198a1 } .r { fill: #ff7b72 } .g { fill: #3fb950 } .y { fill: #d29922 } .c { fill: #39c5cf }
@media (prefers-reduced-motion) { #lines { animation: none } }
`

// write writes an SVG that shows the newest lines. The whole text moves up by a line when one is printed.
func write(to io.Writer, lines []line) error {
	w := bufio.NewWriter(to)
	fmt.Fprintf(w, `<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 %d %d" width="%[1]d" height="%[2]d" role="img" aria-label="recorded terminal">`+"\n<style>%s", width, height, style)
	offset := func(shown int) int { return height - margin - shown*lineHeight }
	times, total := schedule(lines)
	fmt.Fprintf(w, "#lines { transform: translateY(%dpx); animation: play %.1fs step-end infinite }\n@keyframes play {\n", offset(len(lines)), total.Seconds())
	for i, at := range times {
		fmt.Fprintf(w, "%.2f%% { transform: translateY(%dpx) }\n", 100*at.Seconds()/total.Seconds(), offset(i+1))
	}
	fmt.Fprintf(w, "}\n</style>\n<rect width=\"%d\" height=\"%d\" rx=\"8\" fill=\"#0d1117\" stroke=\"#6e7681\"/>\n", width, height)
	fmt.Fprintf(w, "<svg x=\"%d\" y=\"%d\" width=\"%d\" height=\"%d\"><g transform=\"translate(0 -%[2]d)\"><g id=\"lines\">\n", margin, margin/2, width-2*margin, height-3*margin/2)
	for i, l := range lines {
		if l.text != "" {
			fmt.Fprintf(w, "<text y=\"%d\">%s</text>\n", (i+1)*lineHeight-4, spans(l.text))
		}
	}
	fmt.Fprintln(w, "</g></g></svg>\n</svg>")
	return w.Flush()
}

// schedule returns when each line appears, and the duration of the animation.
func schedule(lines []line) (times []time.Duration, total time.Duration) {
	for i, l := range lines {
		if i > 0 {
			total += min(max(l.at-lines[i-1].at, minPause), maxPause)
		}
		times = append(times, total)
	}
	return times, total + lastPause
}

var escape = regexp.MustCompile("\x1b\\[([0-9;]*)m")

// spans converts a line with escape sequences to the content of an SVG text.
func spans(text string) string {
	var b strings.Builder
	left, class := columns, ""
	add := func(part string) {
		runes := []rune(part)
		runes = runes[:min(len(runes), left)]
		left -= len(runes)
		if len(runes) == 0 {
			return
		}
		if class != "" {
			fmt.Fprintf(&b, `<tspan class="%s">`, class)
		}
		_ = xml.EscapeText(&b, []byte(string(runes))) // a Builder returns no error
		if class != "" {
			b.WriteString("</tspan>")
		}
	}
	at := 0
	for _, m := range escape.FindAllStringSubmatchIndex(text, -1) {
		add(text[at:m[0]])
		class, at = colors()[text[m[2]:m[3]]], m[1]
	}
	add(text[at:])
	return b.String()
}
