package send

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"mime"
	"mime/quotedprintable"
	"net"
	"net/http/httptest"
	"net/mail"
	"net/textproto"
	"strings"
	"testing"

	"waypoint/test/must"
)

// mailServer is a stand-in that serves one connection as RFC 5321, 3207 and 4954 say. It returns what it was told.
func mailServer(conn net.Conn, config *tls.Config, offers string) (commands, data string) {
	defer conn.Close()
	text := textproto.NewConn(conn)
	reply := func(line string) { _ = text.PrintfLine("%s", line) }
	reply("220 hello")
	for {
		line, err := text.ReadLine()
		if err != nil {
			return commands, data
		}
		commands += line + "\n"
		switch verb, _, _ := strings.Cut(line, " "); {
		case verb == "EHLO":
			reply("250-hello\r\n250 " + offers)
		case verb == "STARTTLS":
			reply("220 go on")
			text, offers = textproto.NewConn(tls.Server(conn, config)), "AUTH LOGIN"
		case line == "AUTH LOGIN":
			for _, question := range []string{"VXNlcm5hbWU6", "UGFzc3dvcmQ6"} {
				reply("334 " + question)
				answer, _ := text.ReadLine()
				plain, _ := base64.StdEncoding.DecodeString(answer)
				commands += string(plain) + "\n"
			}
			reply("235 welcome")
		case verb == "AUTH" && strings.Contains(offers, "XOAUTH2"):
			reply("535 5.7.139 Authentication unsuccessful, basic authentication is disabled for SECRET")
		case verb == "AUTH":
			reply("535 SECRET is wrong")
		case strings.HasPrefix(line, "RCPT TO:<code"): // code550@example.com
			reply(line[len("RCPT TO:<code"):][:3] + " SECRET is not here")
		case verb == "DATA":
			reply("354 go on")
			all, _ := text.ReadDotBytes()
			data = string(all)
			if strings.Contains(commands, "<silent@") {
				return commands, data
			}
			reply("250 queued")
		default:
			reply("250 ok")
		}
	}
}

func sendMail(t *testing.T, scheme, offers string) (commands, data string, err error) {
	return sendMailTo(t, scheme, offers, "a+b@example.com,c@example.com", false)
}

func sendMailTo(t *testing.T, scheme, offers, recipients string, waitForAll bool) (commands, data string, err error) {
	certified := httptest.NewTLSServer(nil)
	certified.Close()
	roots := x509.NewCertPool()
	roots.AddCert(certified.Certificate())
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	must.NoError(t, err)
	config, done := &tls.Config{Certificates: certified.TLS.Certificates}, make(chan struct{})
	if scheme == "smtps" {
		listener = tls.NewListener(listener, config)
	}
	go func() {
		defer close(done)
		if conn, err := listener.Accept(); err == nil {
			commands, data = mailServer(conn, config, offers)
		}
	}()
	m := hostileMessage()
	m.Events[0].Title += "\r\nBcc: x@example.com"
	to := parsed(t, scheme+"://user:SECRET@"+listener.Addr().String()+"?from=w@example.com&to="+recipients)
	to.WaitForAll = waitForAll
	err = Sender{Roots: roots}.Send(t.Context(), to, m)
	listener.Close()
	<-done
	return commands, data, err
}

func TestMailHasOnlyItsOwnHeaders(t *testing.T) {
	commands, data, err := sendMail(t, "smtp", "STARTTLS")
	must.NoError(t, err)
	if want := "AUTH LOGIN\nuser\nSECRET\nMAIL FROM:<w@example.com>\nRCPT TO:<a+b@example.com>\nRCPT TO:<c@example.com>\nDATA\n"; !strings.Contains(commands, want) {
		t.Errorf("the commands are\n%s", commands)
	}
	m, err := mail.ReadMessage(strings.NewReader(data))
	must.NoError(t, err)
	subject, _ := new(mime.WordDecoder).DecodeHeader(m.Header.Get("Subject"))
	body, _ := io.ReadAll(quotedprintable.NewReader(m.Body))
	if m.Header.Get("Bcc") != "" || m.Header.Get("Message-ID") != "<ID@example.com>" || !strings.HasSuffix(subject, "= ?utf-8?q?x?= é Bcc: x@example.com") ||
		!strings.Contains(string(body), hostile) {
		t.Errorf("the subject is %q in\n%s", subject, data)
	}
}

func TestPasswordsOfMailServersStaySecret(t *testing.T) {
	if commands, _, err := sendMail(t, "smtp", "AUTH PLAIN"); strings.Contains(commands, "AUTH") || !strings.Contains(fmt.Sprint(err), "does not offer STARTTLS") {
		t.Errorf("without TLS: %v after\n%s", err, commands)
	}
	if _, _, err := sendMail(t, "smtps", "AUTH PLAIN"); fmt.Sprint(err) != "the mail server refused the user or the password with code 535" {
		t.Errorf("with a wrong password: %v", err)
	}
}

func TestARefusedRecipientDoesNotBlockTheOthers(t *testing.T) {
	const others, nobody = "; the other recipients got the message", "; nobody got the message"
	for _, tt := range []struct {
		users      string
		waitForAll bool
		refused    string
	}{
		{"code550 a", true, "recipient 1 with code 550" + others},
		{"a code450 code553", false, "recipient 2 with code 450, recipient 3 with code 553" + others},
		{"a code450 code553", true, "recipient 2 with code 450, recipient 3 with code 553" + nobody},
		{"code550 code451", false, "recipient 1 with code 550, recipient 2 with code 451" + nobody},
		{"code550", false, "recipient 1 with code 550" + nobody},
		{"a code421 b", false, "the connection with code 421"},
	} {
		recipients := strings.ReplaceAll(tt.users, " ", "@example.com,") + "@example.com"
		_, data, err := sendMailTo(t, "smtp", "STARTTLS", recipients, tt.waitForAll)
		want := Error{Reason: "the mail server refused " + tt.refused, Partial: strings.HasSuffix(tt.refused, others)}
		if got, ok := errors.AsType[*Error](err); !ok || *got != want || (data != "") != want.Partial {
			t.Errorf("%+v: %#v after %d bytes of the message", tt, err, len(data))
		}
	}
}

func TestMailWithoutAnAnswerMayHaveArrived(t *testing.T) {
	_, data, err := sendMailTo(t, "smtp", "STARTTLS", "silent@example.com", false)
	if got, ok := errors.AsType[*Error](err); !ok || !got.Unconfirmed || data == "" {
		t.Errorf("%#v after %d bytes of the message", err, len(data))
	}
}

func TestAServerThatTakesNoPasswordsGetsAdvice(t *testing.T) {
	for _, offers := range []string{"AUTH PLAIN XOAUTH2", "AUTH XOAUTH2"} {
		_, _, err := sendMail(t, "smtps", offers)
		if text := fmt.Sprint(err); !strings.Contains(text, "smtp://MX-HOST:25") || strings.Contains(text, "SECRET") {
			t.Errorf("%s: %v", offers, err)
		}
	}
}
