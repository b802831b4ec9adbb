// This server keeps its row in a file too, because Go has no SQLite without further modules.
package main

import (
	"fmt"
	"io"
	"log"
	"net/http"
	"os"
	"path/filepath"
)

func main() {
	upload := filepath.Join("uploads", "note")
	http.Handle("/static/", http.FileServer(http.Dir(".")))
	http.HandleFunc("POST /notes/", func(_ http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		log.Print(os.WriteFile(upload, body, 0o600))
	})
	http.HandleFunc("GET /notes/", func(w http.ResponseWriter, _ *http.Request) {
		if body, err := os.ReadFile(upload); err == nil {
			fmt.Fprintf(w, "row=%s upload=%[1]s", body)
		}
	})
	log.Fatal(http.ListenAndServe(":"+os.Getenv("PORT"), nil))
}
