package send

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"mime"
	"mime/quotedprintable"
	"net"
	"net/mail"
	"net/smtp"
	"net/textproto"
	"net/url"
	"slices"
	"strings"
	"time"

	"waypoint/api/notifypb"
	"waypoint/errs"
	"waypoint/internal/outbound"
	"waypoint/internal/shorten"
)

const (
	maxRecipients = 10
	maxAnswers    = 1 << 20 // bytes that a mail server may send
	codeClosing   = 421     // a server that ends the connection may answer any command with this code
)

type mailOptions struct {
	from  string
	to    []string
	plain bool // without TLS
}

func parseMail(u *url.URL) (o mailOptions, err error) {
	// A plus sign is a part of an address, as in ops+waypoint@example.com, and does not stand for a space.
	query, err := url.ParseQuery(strings.ReplaceAll(u.RawQuery, "+", "%2B"))
	o.plain = query.Get("tls") == "off" && u.Scheme == "smtp"
	valid := err == nil
	for name := range query {
		known := name == "from" || name == "to" || (name == "tls" && o.plain)
		if !known {
			valid = false
		}
	}
	switch {
	case !valid:
		return o, errs.New(errs.Invalid,
			"the URL of a mail server takes from=ADDRESS, to=ADDRESS and, with smtp://, tls=off")
	case o.plain && u.User != nil:
		return o, errs.New(errs.Invalid, "a password is not sent without TLS: leave out tls=off, or the user")
	}
	from := query.Get("from")
	to := strings.Split(strings.Join(query["to"], ","), ",")
	if notAddress(from) || slices.ContainsFunc(to, notAddress) || len(to) > maxRecipients {
		return o, errs.New(errs.Invalid, "the URL needs a sender and 1 to %d recipients: "+
			"?from=waypoint@example.com&to=a@example.com,b@example.com", maxRecipients)
	}
	o.from = from
	o.to = to
	return o, nil
}

// notAddress reports whether a text is anything but a bare mail address.
func notAddress(text string) bool {
	parsed, err := mail.ParseAddress(text)
	return err != nil || parsed.Address != text || len(text) > 254
}

// limitedConn is a connection of which only a limited number of bytes can be read.
type limitedConn struct {
	net.Conn
	limited io.Reader
}

func (c limitedConn) Read(p []byte) (int, error) { return c.limited.Read(p) }

func (s Sender) mail(ctx context.Context, to *Endpoint, m *notifypb.Message) error {
	raw, err := outbound.Dialer(to.reach.Check).DialContext(ctx, "tcp", net.JoinHostPort(to.url.Hostname(), to.port()))
	if err != nil {
		return err
	}
	defer raw.Close()
	stop := context.AfterFunc(ctx, func() { raw.Close() })
	defer stop()
	c, err := s.greet(limitedConn{raw, io.LimitReader(raw, maxAnswers)}, to)
	if err != nil {
		return refused("the connection", err)
	}
	if user := to.url.User; user != nil {
		password, _ := user.Password()
		if err := c.Auth(&login{user: user.Username(), password: password}); err != nil {
			return refused("the user or the password", err)
		}
	}
	if err := c.Mail(to.mail.from); err != nil {
		return refused("the sender", err)
	}
	refusal, err := addRecipients(c, to)
	if err != nil {
		return err
	}
	if err := s.transfer(c, to.mail, m); err != nil {
		return err
	}
	// The message has arrived. Waiting for the answer to QUIT would only delay recording the success.
	_ = c.Text.PrintfLine("QUIT")
	if refusal != "" {
		return &Error{Reason: refusal + "; the other recipients got the message", Partial: true}
	}
	return nil
}

// transfer sends the content of a message, and waits for the server to confirm it.
func (s Sender) transfer(c *smtp.Client, o mailOptions, m *notifypb.Message) error {
	w, err := c.Data()
	if err == nil {
		err = s.writeMail(w, o, m)
	}
	if err != nil {
		return refused(content, err)
	}
	err = w.Close()
	_, answered := errors.AsType[*textproto.Error](err)
	if err != nil && !answered {
		return &Error{
			Reason:      "the mail server has not confirmed the message, which may have arrived",
			Unconfirmed: true,
		}
	}
	return refused(content, err)
}

// addRecipients returns an error if the message is not to be sent now. Otherwise the refusal names the recipients
// who will not get the message, if there are any. A refused recipient leaves the transaction open for the others
// (RFC 5321, 3.3). Addresses are a part of the URL, which is secret, so recipients are named by their positions.
func addRecipients(c *smtp.Client, to *Endpoint) (refusal string, err error) {
	var refusals []string
	temporary := false
	for i, address := range to.mail.to {
		err := c.Rcpt(address)
		if err == nil {
			continue
		}
		answer, ok := errors.AsType[*textproto.Error](err)
		if !ok || answer.Code == codeClosing {
			return "", refused("the connection", err)
		}
		refusals = append(refusals, fmt.Sprintf("recipient %d with code %d", i+1, answer.Code))
		if answer.Code/100 == 4 {
			temporary = true
		}
	}
	if len(refusals) == 0 {
		return "", nil
	}
	refusal = "the mail server refused " + strings.Join(refusals, ", ")
	allRefused := len(refusals) == len(to.mail.to)
	if allRefused || (temporary && to.WaitForAll) {
		_ = c.Text.PrintfLine("QUIT") // QUIT abandons the transaction.
		return "", &Error{Reason: refusal + "; nobody got the message"}
	}
	return refusal, nil
}

func (s Sender) greet(conn net.Conn, to *Endpoint) (*smtp.Client, error) {
	config := &tls.Config{ServerName: to.url.Hostname(), RootCAs: s.Roots}
	if to.url.Scheme == "smtps" {
		conn = tls.Client(conn, config)
	}
	c, err := smtp.NewClient(conn, config.ServerName)
	if err == nil {
		err = c.Hello(to.mail.domain())
	}
	if err != nil || to.url.Scheme == "smtps" || to.mail.plain {
		return c, err
	}
	if offered, _ := c.Extension("STARTTLS"); !offered {
		return nil, &Error{
			Reason: "the mail server does not offer STARTTLS: use smtps://, or tls=off in a network that you trust",
		}
	}
	return c, c.StartTLS(config)
}

func (o mailOptions) domain() string { return o.from[strings.LastIndexByte(o.from, '@')+1:] }

// content is what refused is told when the server refuses the message itself.
const content = "the message"

const microsoftAdvice = "Microsoft 365 is ending passwords for SMTP: " +
	"use smtp://MX-HOST:25 without a user, Azure Communication Services, or a Teams webhook"

// refused turns an answer of the server into an Error. It returns other errors, and nil, as they are.
func refused(what string, err error) error {
	var answer *textproto.Error
	if !errors.As(err, &answer) {
		return err
	}
	reason := fmt.Sprintf("the mail server refused %s with code %d", what, answer.Code)
	// Microsoft 365 has these enhanced status codes for a password that it does not take.
	if strings.HasPrefix(answer.Msg, "5.7.139 ") || strings.HasPrefix(answer.Msg, "5.7.30 Basic authentication") {
		reason += "; " + microsoftAdvice
	}
	return &Error{Reason: reason, Rejected: what == content && answer.Code >= 500}
}

func (s Sender) writeMail(w io.Writer, o mailOptions, m *notifypb.Message) error {
	title, body := s.text(m, longText)
	// Mail programs would decode what follows "=?" as an encoded word.
	subject := strings.ReplaceAll("[Waypoint] "+shorten.Line(title, 250), "=?", "= ?")
	// Each encoded word gets a line of its own, because the lines of a header are limited in length.
	subject = strings.ReplaceAll(mime.QEncoding.Encode("utf-8", subject), "?= =?", "?=\r\n =?")
	header := []string{
		"From: Waypoint <" + o.from + ">",
		"To: " + strings.Join(o.to, ",\r\n "),
		"Subject: " + subject,
		"Date: " + time.Now().Format(time.RFC1123Z),
		"Message-ID: <" + m.GetId() + "@" + o.domain() + ">",
		"Auto-Submitted: auto-generated",
		"MIME-Version: 1.0",
		"Content-Type: text/plain; charset=utf-8",
		"Content-Transfer-Encoding: quoted-printable",
	}
	if _, err := io.WriteString(w, strings.Join(header, "\r\n")+"\r\n\r\n"); err != nil {
		return err
	}
	encoded := quotedprintable.NewWriter(w)
	_, err := io.WriteString(encoded, body+"\n")
	return errors.Join(err, encoded.Close())
}

// login authenticates with the mechanism PLAIN, or with LOGIN at servers such as Microsoft's that lack PLAIN.
// It is used only on connections with TLS.
type login struct {
	user, password string
	answers        []string
}

// Start implements smtp.Auth.
func (l *login) Start(server *smtp.ServerInfo) (string, []byte, error) {
	if slices.Contains(server.Auth, "PLAIN") {
		return "PLAIN", []byte("\x00" + l.user + "\x00" + l.password), nil
	}
	if slices.Contains(server.Auth, "XOAUTH2") && !slices.Contains(server.Auth, "LOGIN") {
		return "", nil, &Error{
			Reason: "the mail server asks for OAuth, which Waypoint does not support; " + microsoftAdvice,
		}
	}
	l.answers = []string{l.user, l.password}
	return "LOGIN", nil, nil
}

// Next implements smtp.Auth.
func (l *login) Next(_ []byte, more bool) ([]byte, error) {
	if !more {
		return nil, nil
	}
	if len(l.answers) == 0 {
		return nil, &Error{Reason: "the mail server asks for more than a user and a password"}
	}
	answer := l.answers[0]
	l.answers = l.answers[1:]
	return []byte(answer), nil
}
