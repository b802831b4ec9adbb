// Package copies tests volumes with copies without servers and containers: three services with real stores, which talk
// over the loopback interface, and a cluster that is only the real decisions.
package copies
