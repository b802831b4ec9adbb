package main

import (
	"bytes"
	"context"
	"fmt"
	"net/http"
	"os"
	"strconv"
	"strings"

	"waypoint/test/harness"
)

const (
	// webCommand makes this binary a web app: it serves pages of as many bytes as their path says, on PORT. With a
	// certificate and a key as arguments it is meant for a container: it then serves all addresses, and also webTLSPort.
	webCommand = "web"
	webTLSPort = "8443"
	webHost    = "web.localhost"
	smallPage  = 1 << 10
	largePage  = 1 << 20
)

// serveWeb is the web app.
func serveWeb(args []string) int {
	page := bytes.Repeat([]byte("x"), largePage)
	handler := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		size, err := strconv.Atoi(strings.TrimPrefix(r.URL.Path, "/"))
		if err != nil || size < 0 || size > len(page) {
			size = 0
		}
		w.Header().Set("Content-Length", strconv.Itoa(size))
		_, _ = w.Write(page[:size]) // the client may have left
	})
	failed := make(chan error)
	host := "127.0.0.1"
	if len(args) == 2 {
		host = ""
		secure := http.Server{Addr: ":" + webTLSPort, Handler: handler, Protocols: new(http.Protocols)}
		secure.Protocols.SetHTTP1(true)
		go func() { failed <- secure.ListenAndServeTLS(args[0], args[1]) }()
	}
	go func() { failed <- http.ListenAndServe(host+":"+os.Getenv("PORT"), handler) }()
	fmt.Fprintln(os.Stderr, <-failed)
	return 1
}

// deployWeb deploys this binary as a web app and waits until it serves.
func deployWeb(ctx context.Context, c *harness.Cluster, instances int) error {
	self, err := os.Executable()
	if err != nil {
		return err
	}
	return harness.DeployWeb(ctx, c, instances, self, webCommand)
}
