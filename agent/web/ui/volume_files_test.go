package ui

import (
	"bytes"
	"fmt"
	"io"
	"mime"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"

	"waypoint/api/apppb"
	"waypoint/api/authpb"
	"waypoint/internal/filetree"
	"waypoint/test/must"
)

func TestPagesOfFilesHaveEachNameOnceAsText(t *testing.T) {
	tree := filetree.Dir{Path: t.TempDir()}
	for i := range filesShown + 1 {
		must.NoError(t, os.WriteFile(filepath.Join(tree.Path, fmt.Sprintf("<b>&#%03d", i)), nil, 0o600))
	}
	ref := &apppb.Ref{Project: "shop", App: "uploads", Workspace: "staging"}
	first, second := &filesPage{Ref: ref, Dir: "/"}, &filesPage{Ref: ref, Dir: "/"}
	must.NoError(t, first.list(tree, ""))
	next, err := url.Parse(first.Next)
	must.NoError(t, err)
	must.NoError(t, second.list(tree, next.Query().Get("after")))
	if len(first.Files) != filesShown || len(second.Files) != 1 || second.Next != "" {
		t.Fatalf("the first page has %d files, and the second is %+v", len(first.Files), second)
	}
	equal(t, second.Files[0].Download, "/data/shop/volume/uploads/download?workspace=staging&path=%2F%3Cb%3E%26%23500")

	templates, err := newPageTemplates()
	must.NoError(t, err)
	var html strings.Builder
	must.NoError(t, templates.execute(&html, "files", "before", content{&view{now: time.Now()}, second}))
	if strings.Contains(html.String(), "<b>") || !strings.Contains(html.String(), "&lt;b&gt;&amp;#500") {
		t.Errorf("the page is\n%s", &html)
	}
}

func TestFilesAreSentAsAttachments(t *testing.T) {
	tree := filetree.Dir{Path: t.TempDir()}
	for name, text := range map[string]string{"empty": "", "grüß \"a\";\n.html": "<html>"} {
		must.NoError(t, os.WriteFile(filepath.Join(tree.Path, name), []byte(text), 0o600))
		w := httptest.NewRecorder()
		body := &attachment{w: w, name: name}
		must.NoError(t, body.finish(body.copyFrom(tree, name)))
		kind, parameters, err := mime.ParseMediaType(w.Header().Get("Content-Disposition"))
		must.NoError(t, err)
		equal(t, kind+" "+parameters["filename"], "attachment "+name)
		equal(t, w.Header().Get("Content-Type"), "application/octet-stream")
		equal(t, w.Body.String(), text)
	}
	body := &attachment{w: httptest.NewRecorder()}
	if err := body.finish(body.copyFrom(tree, "missing")); err == nil || len(body.w.Header()) > 0 {
		t.Errorf("a missing file has the error %v and the headers %v", err, body.w.Header())
	}
}

func TestBrokenDownloadFailsInTheBrowser(t *testing.T) {
	site := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Connection", "close")
		body := &attachment{w: w, name: "large"}
		_, _ = body.Write(bytes.Repeat([]byte("x"), 1<<16))
		_ = body.finish(io.ErrUnexpectedEOF)
	}))
	defer site.Close()
	answer, err := site.Client().Get(site.URL)
	must.NoError(t, err)
	defer answer.Body.Close()
	if _, err := io.ReadAll(answer.Body); err == nil {
		t.Error("a part of the file looks complete")
	}
}

func TestFileNamesThatAreNotUTF8AreRefused(t *testing.T) {
	b := newBrowser(t, authpb.Role_ROLE_DEVELOPER, func(grpc.ServiceRegistrar) {})
	equal(t, b.get("/data/shop/volume/uploads/download?path=gr%FC").Status, "400 Bad Request")
}
