package send

import (
	"net/url"
	"strings"
	"time"
	"unicode"

	"waypoint/api/notifypb"
	"waypoint/internal/shorten"
)

// Limits of a body, in bytes. Discord takes 2,000 characters, with a title whose punctuation is escaped.
const (
	chatText = 1500
	longText = 64 << 10
)

type object = map[string]any

// request returns the URL to which a message is posted, and the value to post as JSON.
func (s Sender) request(to *Endpoint, m *notifypb.Message) (url.URL, any) {
	u := *to.url
	title, body := s.text(m, chatText)
	switch to.Service {
	case slack:
		return u, slackMessage(title, body)
	case discord:
		query := u.Query()
		query.Set("wait", "true") // Without this parameter, Discord reports no error for a message that it drops.
		u.RawQuery = query.Encode()
		return u, discordMessage(title, body)
	case teams:
		return u, teamsMessage(title, body)
	case ntfy:
		root, topic := to.topic()
		u.Path = root
		u.RawPath = ""
		priority := 3 // This is ntfy's default.
		if urgent(m) {
			priority = 4
		}
		return u, object{"topic": topic, "title": title, "message": body, "priority": priority}
	}
	return u, s.webhookMessage(m)
}

// slackMessage uses plain_text, which has neither markup nor mentions. The top-level text is for push notifications.
func slackMessage(title, body string) object {
	const maxSection = 3000
	escape := strings.NewReplacer("&", "&amp;", "<", "&lt;", ">", "&gt;").Replace
	plain := func(text string) object { return object{"type": "plain_text", "text": text, "emoji": false} }
	blocks := []object{{"type": "header", "text": plain(shorten.Line(escape(title), 150))}}
	for part := range strings.SplitSeq(escape(body), "\n\n") {
		blocks = append(blocks, object{"type": "section", "text": plain(shorten.Prefix(part, maxSection))})
	}
	return object{
		"text":         escape(title),
		"mrkdwn":       false,
		"unfurl_links": false,
		"unfurl_media": false,
		"blocks":       blocks,
	}
}

// discordMessage puts the body into a code block. It replaces backticks, so that the body cannot end the block.
func discordMessage(title, body string) object {
	const suppressEmbeds = 1 << 2
	var escaped strings.Builder
	for _, r := range title {
		if r < unicode.MaxASCII && (unicode.IsPunct(r) || unicode.IsSymbol(r)) {
			escaped.WriteByte('\\')
		}
		escaped.WriteRune(r)
	}
	return object{
		"content":          "**" + escaped.String() + "**\n```\n" + strings.ReplaceAll(body, "`", "'") + "\n```",
		"allowed_mentions": object{"parse": []string{}},
		"flags":            suppressEmbeds,
	}
}

// teamsMessage is an Adaptive Card of TextRuns. Unlike TextBlocks, TextRuns have no Markdown. They do have functions
// such as {{DATE()}}, which a zero-width space after each brace turns off.
func teamsMessage(title, body string) object {
	var blocks []object
	weight := "Bolder" // The first line is the title.
	spacing := "None"
	for line := range strings.SplitSeq(title+"\n\n"+body, "\n") {
		if line == "" {
			spacing = "Medium"
			continue
		}
		run := object{"type": "TextRun", "text": strings.ReplaceAll(line, "{", "{\u200b"), "weight": weight}
		blocks = append(blocks, object{"type": "RichTextBlock", "spacing": spacing, "inlines": []object{run}})
		weight = "Default"
		spacing = "None"
	}
	card := object{
		"$schema": "http://adaptivecards.io/schemas/adaptive-card.json",
		"type":    "AdaptiveCard",
		"version": "1.2",
		"body":    blocks,
	}
	attachment := object{"contentType": "application/vnd.microsoft.card.adaptive", "content": card}
	return object{"type": "message", "attachments": []object{attachment}}
}

// webhookMessage is described in docs/reference/problems.md.
func (s Sender) webhookMessage(m *notifypb.Message) object {
	var events []object
	for _, e := range m.GetEvents() {
		since := e.GetSince()
		if since == nil {
			since = e.GetAt()
		}
		events = append(events, object{
			"key":       e.GetKey(),
			"type":      e.GetType(),
			"resolved":  e.GetResolved(),
			"cause":     e.GetCause(),
			"repeats":   e.GetRepeats(),
			"reminder":  e.GetReminder(),
			"project":   e.GetApp().GetProject(),
			"app":       e.GetApp().GetApp(),
			"workspace": e.GetApp().GetWorkspace(),
			"title":     e.GetTitle(),
			"detail":    e.GetDetail(),
			"impact":    e.GetImpact(),
			"next":      e.GetNext(),
			"since":     since.AsTime().Format(time.RFC3339),
			"at":        e.GetAt().AsTime().Format(time.RFC3339),
		})
	}
	title, body := s.text(m, longText)
	return object{
		"id":      m.GetId(),
		"server":  s.Server,
		"title":   title,
		"body":    body,
		"events":  events,
		"dropped": m.GetDropped(),
	}
}
