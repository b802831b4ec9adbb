// Command sleeper is both apps of the tests of sleep. The app "web" needs the app "api", and finds it without the
// servers, as it would by its name in a network of containers.
package main

import (
	"fmt"
	"io"
	"log"
	"net/http"
	"os"
)

func main() {
	role, addrFile := os.Args[1], os.Args[2]
	addr := "127.0.0.1:" + os.Getenv("PORT")
	check := func() error { return nil }
	if role == "web" {
		check = func() error { return callAPI(addrFile) }
	} else if err := os.WriteFile(addrFile, []byte(addr), 0o600); err != nil {
		log.Fatal(err)
	}
	if err := check(); err != nil || os.Getenv("WORD") == "broken" {
		log.Fatal("cannot start: ", err)
	}
	log.Fatal(http.ListenAndServe(addr, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		if err := check(); err != nil {
			http.Error(w, err.Error(), http.StatusBadGateway)
			return
		}
		fmt.Fprintf(w, "%s%s", os.Getenv("WORD"), body)
		if r.URL.Path == "/stream" {
			_ = http.NewResponseController(w).Flush()
			<-r.Context().Done()
		}
	})))
}

func callAPI(addrFile string) error {
	addr, err := os.ReadFile(addrFile)
	if err != nil {
		return err
	}
	answer, err := http.Get("http://" + string(addr))
	if err != nil {
		return err
	}
	return answer.Body.Close()
}
