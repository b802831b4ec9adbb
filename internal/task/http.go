package task

import (
	"errors"
	"net/http"
)

// Handler wraps an HTTP handler. If the handler panics, report gets the *PanicError and the client's connection
// ends; with HTTP/2, only its stream ends.
func Handler(handler http.HandlerFunc, report func(r *http.Request, err error)) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		err := Protect(func() error { handler(w, r); return nil })
		if err == nil {
			return
		}
		if !errors.Is(err, http.ErrAbortHandler) {
			report(r, err)
		}
		panic(http.ErrAbortHandler) // the server's way to end it
	}
}
