// Package prepare checks what users ask of volumes, databases and machines, builds the requests, and describes their
// effects. The command line and the web UI share it. It changes nothing, and knows neither terminals nor pages.
package prepare
